package auth

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// retired returns the history in a tenant that the user may not read. r may be nil.
func (r *rights) retired(in *Tenant) placement.Retired {
	if r == nil || in != defaultTenant || r.root || r.home.HasOwnKeys() {
		return nil
	}
	return r.view.shards.System.Retired
}

// mayReadAt is mayRead for a read at a revision, or 0 for the current one.
func mayReadAt(u *User, r *rights, keys kv.Range, at kv.Revision) error {
	if err := mayRead(u, r, keys); err != nil || at <= 0 {
		return err
	}
	owner, _ := r.view.catalog.Owners(keys)
	return mvcc.CheckFloor(at, r.retired(owner).Floor(keys))
}

// retiredEvents keeps a stream of watches from retired history.
type retiredEvents struct {
	retired placement.Retired
	// last is the highest floor.
	last kv.Revision
}

// from returns the first revision of a watch. At the floor, which a read may name, it skips the
// deletion of the removed tenant's keys.
func (e retiredEvents) from(req *kv.WatchRequest) kv.Revision {
	if req.From == e.retired.Floor(req.Range) && e.retired.Hides(req.Range, req.From) {
		return req.From + 1
	}
	return req.From
}

// compacted returns the revision from which a watch can resume if an event is retired, or else 0.
func (e retiredEvents) compacted(events []kv.Event) kv.Revision {
	for i := 0; i < len(events) && events[i].KV.ModRevision <= e.last; i++ {
		v := &events[i].KV
		if floor := e.retired.Floor(kv.PointRange(v.Key)); v.ModRevision <= floor {
			return floor + 1
		}
	}
	return 0
}
