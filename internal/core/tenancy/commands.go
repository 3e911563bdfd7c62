package tenancy

import (
	"bytes"
	"cmp"
	"reflect"
	"slices"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Command returns the next map, or the same one if nothing is left to do. So each may be repeated
// after an unknown outcome.
type Command func(*placement.Map) (placement.Map, error)

// ErrAbandoned ends a job whose entry is gone.
var ErrAbandoned = kv.Because(kv.ErrConflict, "another command has changed the tenant, or the "+
	"cluster has given up waiting for this one; try again")

// NotFound returns the error for a name that no tenant has.
func NotFound(name string) error {
	return kv.Because(kv.ErrTenantNotFound, "there is no tenant %q", name)
}

// Exists returns the error for a name that is taken.
func Exists(name string) error {
	return kv.Because(kv.ErrTenantExists, "there is a tenant %q already", name)
}

// draft is the next map, while a command changes it.
type draft struct{ placement.Map }

// command returns the Command that edit describes.
func command(edit func(*draft) error) Command {
	return func(m *placement.Map) (placement.Map, error) {
		d := &draft{*m}
		d.Tenants, d.System.Epoch = slices.Clone(m.Tenants), m.Version()+1
		if err := edit(d); err != nil || reflect.DeepEqual(d.Tenants, m.Tenants) &&
			reflect.DeepEqual(d.System.Retired, m.System.Retired) {
			return *m, err
		}
		d.System.Catalog, d.System.Format = d.Version(), max(m.System.Format, feature.FormatMin)
		return d.Map, nil
	}
}

// enter gives a shard a state and a job, and returns its entry for further changes.
func (d *draft) enter(
	s *placement.Shard, state placement.TenantState, job uint64,
) *placement.Tenant {
	s.Tenant = new(*s.Tenant)
	s.Tenant.State, s.Tenant.Job, s.Tenant.Since = state, job, d.Version()
	return s.Tenant
}

// remove removes shards. It invalidates pointers to all.
func (d *draft) remove(match func(placement.Shard) bool) {
	d.Tenants = slices.DeleteFunc(d.Tenants, match)
}

func (d *draft) removeShard(id kv.ShardID) {
	d.remove(func(s placement.Shard) bool { return s.ID == id })
}

// abandonNew abandons the job that fills a shard for a name, if there is one.
func (d *draft) abandonNew(name string) {
	d.remove(func(s placement.Shard) bool {
		return s.Tenant.Name == name && s.Tenant.State.IsNew()
	})
}

func find(m *placement.Map, match func(*placement.Tenant) bool) *placement.Shard {
	for i := len(m.Tenants) - 1; i >= 0; i-- {
		if match(m.Tenants[i].Tenant) {
			return &m.Tenants[i]
		}
	}
	return nil
}

// Current returns the shard that has a tenant's keys, or nil.
func Current(m *placement.Map, name string) *placement.Shard {
	return find(m, func(e *placement.Tenant) bool { return e.Name == name && e.State.IsCurrent() })
}

// Detached returns the newest detached shard of a name, or nil.
func Detached(m *placement.Map, name string) *placement.Shard {
	for i, s := range slices.Backward(m.Tenants) {
		if s.Tenant.State == placement.Detached && s.HasName(name) {
			return &m.Tenants[i]
		}
	}
	return nil
}

// Adoptable returns the shard that a tenant would adopt, or nil.
func Adoptable(m *placement.Map, name string) *placement.Shard {
	if s := Current(m, name); s != nil && isUndecided(s.Tenant) {
		return s
	}
	return Detached(m, name)
}

// isUndecided reports whether a tenant is lost, but has the shard of its interrupted claim.
func isUndecided(e *placement.Tenant) bool { return e.Lost && e.Sealed }

// Overlapping returns a shard that has or is getting keys under a prefix, or nil.
func Overlapping(m *placement.Map, prefix []byte) *placement.Shard {
	return find(m, func(e *placement.Tenant) bool { return overlap(e.Prefix, prefix) })
}

func overlap(a, b []byte) bool {
	return len(a) > 0 && len(b) > 0 && (bytes.HasPrefix(a, b) || bytes.HasPrefix(b, a))
}

// Set changes a tenant's quota or share. Nil leaves one as it is.
func Set(name string, quotaBytes *int64, share *kv.Share) Command {
	return command(func(d *draft) error {
		s := Current(&d.Map, name)
		if s == nil {
			return NotFound(name)
		}
		e := new(*s.Tenant)
		s.Tenant, e.Share = e, *cmp.Or(share, &e.Share)
		return cmp.Or(e.SetQuota(*cmp.Or(quotaBytes, &e.QuotaBytes)), e.Share.Check())
	})
}

// Cleared records that the default tenant has deleted its copy of a tenant's keys.
func Cleared(id kv.TenantID) Command {
	return command(func(d *draft) error {
		isIt := func(e *placement.Tenant) bool {
			return e.ID == id && e.State == placement.Clearing
		}
		if s := find(&d.Map, isIt); s != nil {
			s.Tenant = new(*s.Tenant)
			s.Tenant.State = placement.Serving
		}
		return nil
	})
}

// Delete removes a tenant, and the shard that is being filled for it. cleared is a revision at
// which the default tenant had deleted its copy, or 0 if it had none.
func Delete(id kv.TenantID, cleared kv.Revision) Command {
	return command(func(d *draft) error {
		s := find(&d.Map, func(e *placement.Tenant) bool {
			return e.ID == id && e.State.IsCurrent()
		})
		if s != nil && s.Tenant.State == placement.Clearing {
			return kv.Because(kv.ErrConflict, "the default tenant still has a copy of the keys; "+
				"try again")
		}
		d.retire(s, cleared)
		d.remove(func(s placement.Shard) bool { return s.Tenant.ID == id })
		return nil
	})
}

// retire records that the prefix of a shard, which may be nil, returns to the default tenant.
func (d *draft) retire(s *placement.Shard, cleared kv.Revision) {
	if s != nil && cleared != 0 {
		d.System.Retired = d.System.Retired.With(s.Tenant.Settings, cleared)
	}
}

// Discard removes a shard that no tenant has.
func Discard(shard kv.ShardID) Command {
	return command(func(d *draft) error {
		d.remove(func(s placement.Shard) bool {
			return s.ID == shard && !s.Tenant.State.IsCurrent()
		})
		return nil
	})
}

// Adopt gives the shard of Adoptable, with its quota, to a new tenant or to a lost one.
func Adopt(shard kv.ShardID, to placement.Settings) Command {
	return command(func(d *draft) error {
		s, old, state := d.Shard(shard), Current(&d.Map, to.Name), placement.Serving
		switch {
		case s != nil && s == old && isUndecided(s.Tenant):
			d.enter(s, placement.Clearing, 0).Lost = false
			d.abandonNew(to.Name)
			return nil
		case s != nil && s == old:
			return nil
		case s == nil || s.Tenant.State != placement.Detached:
			return ErrAbandoned
		case kv.TenantID(shard) < to.ID:
			return kv.Invalid("shard %d is older than the tenant, so it was another's", shard)
		case old == nil:
		case !old.Tenant.Lost || old.Tenant.ID != to.ID:
			return kv.Because(kv.ErrTenantExists, "there is a tenant %q already; adopt or delete "+
				"the detached shard by the name %s", to.Name, placement.RecoveredName(shard))
		case old.Tenant.State == placement.Clearing:
			state = placement.Clearing
		}
		settings := to
		settings.ID, settings.QuotaBytes = cmp.Or(to.ID, kv.TenantID(shard)), s.Tenant.QuotaBytes
		if d.enter(s, state, 0).Settings = settings; old != nil {
			d.removeShard(old.ID)
		}
		d.abandonNew(to.Name)
		return nil
	})
}

// Recover is for the first map after a recovery: see placement.Tenant.Recovered.
func Recover() Command {
	return command(func(d *draft) error {
		for i := range d.Tenants {
			s := &d.Tenants[i]
			if e := s.Tenant.Recovered(); e.State != s.Tenant.State {
				s.Tenant, e.Since = e, d.Version()
			}
		}
		return nil
	})
}
