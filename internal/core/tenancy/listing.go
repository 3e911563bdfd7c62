package tenancy

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Listing has tenants as backups and release 0.3.0 store them: beside the users, with detached
// shards in the map. The system shard's leader imports it at once, and until then it counts.
type Listing struct {
	Tenants []Tenant
	// Dropped has shards that 0.3.0 has left to be deleted.
	Dropped []kv.ShardID
}

// Handover is a change of a listed tenant that 0.3.0 has left unfinished.
type Handover struct {
	ID string `json:"id"`
	// Back and Restore are false if the tenant is new, and has not served yet.
	Back    bool `json:"back,omitempty"`
	Restore bool `json:"restore,omitempty"`
}

// IsClaim reports whether the keys are still those of the default tenant.
func (h Handover) IsClaim() bool { return h.ID != "" && !h.Back && !h.Restore }

// NeedsImport reports whether the listing has anything but tenants whose shards are gone.
func (l Listing) NeedsImport(m *placement.Map) bool {
	hasShard := func(t Tenant) bool { return m.Shard(t.Shard) != nil }
	return l.isUnfinished() || slices.ContainsFunc(l.Tenants, hasShard)
}

func (l Listing) isUnfinished() bool {
	return len(l.Dropped) > 0 ||
		slices.ContainsFunc(l.Tenants, func(t Tenant) bool { return t.Handover.ID != "" })
}

// Import moves the listing into the catalog, and abandons its handovers.
func (l Listing) Import() Command {
	return command(func(d *draft) error {
		for _, t := range l.Tenants {
			s, state := d.Shard(t.Shard), placement.Serving
			if t.Claimed != 0 { // a backup may have the default tenant's copy too
				state = placement.Clearing
			}
			switch {
			case s == nil || s.Tenant.State != placement.Detached || Current(&d.Map, t.Name) != nil:
			case t.Handover.IsClaim():
				d.removeShard(t.Shard)
			default:
				settings := t.Settings(s.Tenant.QuotaBytes)
				d.enter(s, state, 0).Settings = settings
			}
		}
		d.remove(func(s placement.Shard) bool {
			return s.Tenant.State == placement.Detached && slices.Contains(l.Dropped, s.ID)
		})
		return nil
	})
}

// Rest returns what a map has not imported.
func (l Listing) Rest(m *placement.Map) (rest Listing) {
	for _, t := range l.Tenants {
		if m.HasRemoved(t.Shard) {
			if t.Handover.IsClaim() {
				continue
			}
			t.Handover = Handover{}
		}
		if m.System.Catalog == 0 || Current(m, t.Name) == nil {
			rest.Tenants = append(rest.Tenants, t)
		}
	}
	rest.Dropped = slices.DeleteFunc(slices.Clone(l.Dropped), m.HasRemoved)
	return rest
}
