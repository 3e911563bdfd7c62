package tenancy

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Job identifies one attempt to create, restore, claim or release a tenant. It is random, and not
// 0. One process runs it. If that dies, the job is abandoned, and another may begin from the start.
type Job uint64

// Shard returns the shard of a job that is under way, or nil.
func (j Job) Shard(m *placement.Map) *placement.Shard {
	return find(m, func(e *placement.Tenant) bool { return e.Job == uint64(j) })
}

// HasJobs reports whether any job is under way.
func HasJobs(m *placement.Map) bool {
	return find(m, func(e *placement.Tenant) bool { return e.Job != 0 }) != nil
}

// Room says where a new shard can go.
type Room struct {
	// Reports and Directories are those of placement.Map.AddTenant.
	Reports     *placement.Reports
	Directories map[kv.NodeID]kv.Incarnation
	// ClaimBytesMax, unless 0, is what a claim copies at most in place of kv.TenantQuotaMax, which
	// no test can fill.
	ClaimBytesMax int64
}

// Begin adds the shard to fill. replaces is the tenant's current shard, or 0 for a new tenant. It
// abandons an earlier job for the name, whose process may be dead, except for a claim.
func (j Job) Begin(s placement.Settings, replaces kv.ShardID, room Room) Command {
	return command(func(d *draft) error {
		if j.Shard(&d.Map) != nil {
			return nil
		}
		if err := mayBegin(&d.Map, &s, replaces); err != nil {
			return err
		}
		d.abandonNew(s.Name)
		e, err := d.add(s, j, room)
		if err != nil {
			return err
		}
		e.Replaces, e.Sealed = replaces, true
		e.ID = cmp.Or(s.ID, kv.TenantID(d.System.LastTenant))
		if replaces != 0 && s.QuotaBytes == 0 {
			return e.SetQuota(d.Shard(replaces).Tenant.QuotaBytes)
		}
		return e.SetQuota(s.QuotaBytes)
	})
}

// add adds a shard to fill, and returns its entry.
func (d *draft) add(s placement.Settings, j Job, room Room) (*placement.Tenant, error) {
	next, err := d.AddTenant(s.Name, s.QuotaBytes, room.Reports, room.Directories)
	if err != nil {
		return nil, err
	}
	d.Tenants, d.System.LastTenant = next.Tenants, next.System.LastTenant
	e := d.enter(d.Shard(d.System.LastTenant), placement.Filling, uint64(j))
	e.Settings = s
	return e, nil
}

func mayBegin(m *placement.Map, s *placement.Settings, replaces kv.ShardID) error {
	old, other := Current(m, s.Name), Overlapping(m, s.Prefix)
	switch {
	case replaces == 0 && old != nil:
		return Exists(s.Name)
	case replaces == 0 && other != nil:
		return kv.Because(kv.ErrTenantExists, "the prefix %q overlaps %q, that of the tenant %q",
			s.Prefix, other.Tenant.Prefix, other.Tenant.Name)
	case replaces != 0 && (old == nil || old.ID != replaces || old.Tenant.Job != 0 ||
		old.Tenant.ID != s.ID):
		return ErrAbandoned
	}
	return cmp.Or(CheckName(s.Name), s.Share.Check())
}

// Switch pauses the requests for the keys that the job's shard is to take.
func (j Job) Switch() Command {
	return command(func(d *draft) error {
		s := j.Shard(&d.Map)
		switch {
		case s == nil:
			return ErrAbandoned
		case s.Tenant.State == placement.Switching:
			return nil
		}
		if e := d.enter(s, placement.Switching, uint64(j)); e.Replaces != 0 {
			old := d.Shard(e.Replaces)
			d.enter(old, old.Tenant.State, 0)
		}
		return nil
	})
}

// Outcome has the settings that a job decides at its end. Zero fields change nothing.
type Outcome struct {
	QuotaBytes int64
	Claimed    kv.Revision
	Former     kv.TenantID
}

// Commit lets a job's shard serve, and removes the one that it replaces.
func Commit(shard kv.ShardID, o Outcome) Command {
	return command(func(d *draft) error {
		s := d.Shard(shard)
		switch {
		case s != nil && s.Tenant.State.IsCurrent():
			return nil
		case s == nil || !s.Tenant.State.IsNew():
			return ErrAbandoned
		}
		e := d.enter(s, placement.Serving, 0)
		if e.Replaces != 0 { // its settings may have changed since the job began
			old := d.Shard(e.Replaces).Tenant
			d.removeShard(e.Replaces)
			e.Settings, e.State, e.Replaces = old.Settings, old.State, 0
		}
		if o.Claimed != 0 {
			e.State, e.Claimed = placement.Clearing, o.Claimed
		}
		e.Former = cmp.Or(o.Former, e.Former)
		return e.SetQuota(cmp.Or(o.QuotaBytes, e.QuotaBytes))
	})
}

// Release pauses the requests of a tenant with a prefix, to find out whether it is empty.
func (j Job) Release(shard kv.ShardID) Command {
	return command(func(d *draft) error {
		s := d.Shard(shard)
		switch {
		case j.Shard(&d.Map) != nil:
			return nil
		case s == nil || s.Tenant.State != placement.Serving,
			find(&d.Map, func(e *placement.Tenant) bool { return e.Replaces == shard }) != nil:
			return ErrAbandoned
		}
		d.enter(s, placement.Releasing, uint64(j))
		return nil
	})
}

// Released removes the tenant that the job has found empty, unless the job was abandoned. cleared
// is as for Delete.
func (j Job) Released(cleared kv.Revision) Command {
	return command(func(d *draft) error {
		d.retire(j.Shard(&d.Map), cleared)
		d.remove(func(s placement.Shard) bool { return s.Tenant.Job == uint64(j) })
		return nil
	})
}

// Abandon ends a job without effect, unless it is done.
func (j Job) Abandon() Command {
	return command(func(d *draft) error {
		switch s := j.Shard(&d.Map); {
		case s == nil:
		case s.Tenant.State.IsNew():
			d.removeShard(s.ID)
		default:
			d.enter(s, placement.Serving, 0)
		}
		return nil
	})
}

// Fences returns the shards that must have a fence before a job takes the keys for its shard s.
func Fences(m *placement.Map, s *placement.Shard) []placement.Shard {
	switch old := m.Shard(cmp.Or(s.Tenant.Replaces, s.ID)); {
	case old.Tenant.Lost: // it has no clients, and a fence would pass for its seal
		return nil
	case !isTakingPrefix(s.Tenant):
		return []placement.Shard{*old}
	}
	// The system shard has the leases and the oracle.
	return append([]placement.Shard{m.System}, m.Overlapping(kv.PrefixRange(s.Tenant.Prefix))...)
}
