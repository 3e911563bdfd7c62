package tenancy

import (
	"bytes"
	"reflect"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Export is a catalog as a standby gets it.
type Export struct {
	// Tenants are in the order of their names.
	Tenants []Exported `json:"tenants,omitempty"`
	// Detached has the names of the shards that are in no catalog.
	Detached []string `json:"detached,omitempty"`
	// LastID is the highest ID that a tenant may have had.
	LastID  kv.TenantID       `json:"last_id,omitempty"`
	Retired placement.Retired `json:"retired,omitempty"`
}

// Exported is a tenant of an Export.
type Exported struct {
	placement.Settings
	Shard kv.ShardID
	Lost  bool `json:",omitempty"`
}

// NewExport exports the Catalog of the same arguments.
func NewExport(m *placement.Map, listed []Tenant) Export {
	x := Export{LastID: kv.TenantID(m.System.LastTenant), Retired: m.System.Retired}
	for _, t := range NewCatalog(m, listed).Tenants {
		e := Exported{t.Settings(kv.TenantQuotaDefault), t.Shard, true}
		if s := m.Shard(t.Shard); s != nil {
			e.QuotaBytes, e.Lost = s.Tenant.QuotaBytes, s.Tenant.Lost
		}
		if !t.Handover.IsClaim() {
			x.Tenants = append(x.Tenants, e)
		}
	}
	for _, s := range m.Tenants {
		if s.Tenant.State == placement.Detached {
			x.Detached = append(x.Detached, s.Tenant.Name)
		}
	}
	return x
}

// Find returns the source's tenant of which a standby's is the copy, or nil. Both have the same ID,
// name and prefix.
func (x *Export) Find(own *placement.Settings) *Exported {
	i := sort.Search(len(x.Tenants), func(i int) bool { return x.Tenants[i].Name >= own.Name })
	if i == len(x.Tenants) {
		return nil
	}
	e := &x.Tenants[i]
	if e.Name == own.Name && e.ID == own.ID && bytes.Equal(e.Prefix, own.Prefix) {
		return e
	}
	return nil
}

// hasDeleted reports whether a tenant that the source has had, and lacks now, was deleted there.
// Otherwise the source has gone back in time.
func (x *Export) hasDeleted(own *placement.Settings) bool {
	hasID := func(e Exported) bool { return e.ID == own.ID }
	return own.ID <= x.LastID && !slices.ContainsFunc(x.Tenants, hasID) &&
		!slices.Contains(x.Detached, own.Name)
}

// Difference is what a standby has to change, to have the catalog of its source.
type Difference struct {
	// Deleted and Missing are shards to remove. The keys of those Missing are saved first: nothing
	// shows that anybody has deleted their tenants.
	Deleted, Missing []kv.ShardID
	Added            []Exported

	changed []kv.ShardID
	// retires means that the retired prefixes differ.
	retires bool
	source  *Export
	origin  placement.Origin
	// catalog is the version of the standby's catalog.
	catalog uint64
}

// Compare compares a standby's map with the catalog of its source, whose history origin names.
func Compare(m *placement.Map, source *Export, origin placement.Origin) *Difference {
	d := &Difference{source: source, origin: origin, catalog: m.System.Catalog}
	d.retires = !reflect.DeepEqual(m.System.Retired, source.Retired)
	kept := map[kv.TenantID]bool{}
	for _, s := range m.Tenants {
		switch own, theirs := s.Tenant, source.Find(&s.Tenant.Settings); {
		case own.State == placement.Detached:
		case own.State.IsNew() && (theirs == nil || !own.IsUnopened()),
			own.Lost && (theirs == nil || !theirs.Lost),
			theirs == nil && own.Origin == origin && source.hasDeleted(&own.Settings):
			d.Deleted = append(d.Deleted, s.ID)
		case theirs == nil:
			d.Missing = append(d.Missing, s.ID)
		default:
			kept[own.ID] = true
			if own.Origin != origin || !reflect.DeepEqual(own.Settings, theirs.Settings) {
				d.changed = append(d.changed, s.ID)
			}
		}
	}
	for _, e := range source.Tenants {
		if !kept[e.ID] {
			d.Added = append(d.Added, e)
		}
	}
	return d
}

// IsEmpty reports whether both catalogs are the same.
func (d *Difference) IsEmpty() bool {
	return len(d.Deleted)+len(d.Missing)+len(d.Added)+len(d.changed) == 0 && !d.retires
}

// Apply makes the changes. No client reaches the added shards before Open. It returns ErrAbandoned
// for another catalog than was compared.
func (d *Difference) Apply(room Room) Command {
	return command(func(next *draft) error {
		if next.System.Catalog != d.catalog {
			return ErrAbandoned
		}
		for _, id := range slices.Concat(d.Deleted, d.Missing) {
			next.removeShard(id)
		}
		for _, id := range d.changed {
			s := next.Shard(id)
			s.Tenant = new(*s.Tenant)
			s.Tenant.Settings = d.source.Find(&s.Tenant.Settings).Settings
			s.Tenant.Origin = d.origin
		}
		next.System.Retired = d.source.Retired
		for _, theirs := range d.Added {
			// A tenant that is created after the promotion must get another ID.
			next.System.LastTenant = max(next.System.LastTenant, kv.ShardID(theirs.ID)-1)
			e, err := next.add(theirs.Settings, 0, room)
			if err != nil {
				return err
			}
			if e.Origin = d.origin; theirs.Lost {
				next.open(next.Shard(next.System.LastTenant)).Lost = true
			}
		}
		return nil
	})
}

// Open routes requests to shards that Apply has added. They refuse these until they have a copy.
func Open(shards []kv.ShardID) Command {
	return command(func(d *draft) error {
		for _, id := range shards {
			if s := d.Shard(id); s != nil && s.Tenant.IsUnopened() {
				d.open(s)
			}
		}
		return nil
	})
}

// Lose marks the shards of a standby that have no whole copy at its promotion.
func Lose(shards []kv.ShardID) Command {
	return command(func(d *draft) error {
		for _, id := range shards {
			if s := d.Shard(id); s != nil && !s.Tenant.Lost {
				e := d.open(s)
				e.Lost, e.Sealed = true, false
			}
		}
		return nil
	})
}

// open makes a standby's shard current. The source may not live to delete the old copy of a prefix.
func (d *draft) open(s *placement.Shard) *placement.Tenant {
	if s.Tenant.Claimed != 0 {
		return d.enter(s, placement.Clearing, 0)
	}
	return d.enter(s, placement.Serving, 0)
}
