package follow

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// errOverQuota refuses the puts and the promotion of a follower. Its replay goes on, since only
// that brings the deletions and compactions that make room.
var errOverQuota = kv.Because(kv.ErrNoSpace, "the tenant is over its quota. Delete keys and "+
	"compact, or have the quota raised")

// storage returns the size and the quota of a tenant. They are 0 for a cluster, whose nodes
// refuse a replay by themselves, and for a tied tenant, whose source enforces the same quota.
func (s *Store) storage(ctx context.Context) (kv.StorageStatus, error) {
	if r := s.known.Load(); s.tenant == nil || r != nil && r.Tied {
		return kv.StorageStatus{}, nil
	}
	st, err := s.Node.Status(ctx)
	return st.Storage, err
}

// checkRoom returns kv.ErrNoSpace if a snapshot with so many bytes of versions exceeds the quota.
func (s *Store) checkRoom(ctx context.Context, bytes int64) error {
	st, err := s.storage(ctx)
	if err == nil && st.QuotaBytes > 0 && bytes > st.QuotaBytes {
		err = kv.Because(kv.ErrNoSpace, "the snapshot has %s of keys and their history, and the "+
			"tenant's quota is %s; raise it with miruvor tenant set --quota, or restore --quota",
			notation.Size(bytes), notation.Size(st.QuotaBytes))
	}
	return err
}
