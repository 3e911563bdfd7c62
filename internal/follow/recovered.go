package follow

import (
	"cmp"
	"context"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// catchUpWithKeys returns r, unless a recovery has left the system shard with an older record than
// the one that the keys' shard has obeyed. That takes no lower epoch, so r is written until it has
// the same. If the keys show that a promotion has ended, the cluster becomes a primary as by force.
func (s *Store) catchUpWithKeys(ctx context.Context, r *record) (*record, error) {
	if s.tenant != nil || !r.Mode.Replays() || s.recoveries() == 0 {
		return r, nil
	}
	keys, err := s.Follow(ctx, wire.Follow{Op: wire.FollowAwait})
	isPromoted := keys.Mode == wire.ModePrimary && keys.Epoch >= r.Epoch ||
		s.shardMap().Oracle() == kv.SystemShard // only a primary splits
	bothFollow := keys.Mode == wire.ModeFollowing && r.Mode == wire.ModeFollowing
	for err == nil && r.Epoch < keys.Epoch && (isPromoted || bothFollow) {
		r, err = s.write(ctx, *r)
	}
	if err != nil || !isPromoted {
		return r, err
	}
	next := s.promoted(r, kv.SourceUnknown)
	next.Fence = cmp.Or(r.Fence, newFence(s.Standing().Cluster, s.cfg.Runtime.Random()))
	next.Forced, next.Session, next.Staged = true, 0, 0
	return s.write(ctx, next)
}
