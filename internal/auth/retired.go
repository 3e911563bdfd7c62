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

// firstEvent returns the revision from which a watch gets events, or kv.ErrCompacted. Those at the
// floor may be the deletions of a removed tenant's keys.
func firstEvent(retired placement.Retired, req *kv.WatchRequest) (kv.Revision, error) {
	floor := retired.Floor(req.Range)
	switch {
	case floor == 0:
		return req.From, nil
	case req.From == floor && retired.Hides(req.Range, floor):
		return floor + 1, nil
	}
	return req.From, mvcc.CheckFloor(req.From, floor+1)
}
