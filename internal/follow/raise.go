package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// isRaising reports whether the cluster is restored or recovered, and has yet to raise its
// revisions. It serves no client then, in any tenant. It does not block.
func (s *Store) isRaising() bool {
	return cmp.Or(s.cfg.Cluster, s).shardMap().Raising() != nil
}

// raiseRevisions is the step of the system shard's leader while isRaising holds. It records the
// first revisions before it uses them, so a second leader, or a deposed one, repeats the same.
func (s *Store) raiseRevisions(ctx context.Context) error {
	if err := s.chooseRevisions(ctx); err != nil {
		return err
	}
	if err := s.cfg.Host.RefreshMap(ctx); err != nil {
		return err
	}
	raise := s.shardMap().Raising()
	if raise == nil || raise.To == nil {
		return nil
	}
	err := s.eachRaised(ctx, raise, func(tenant kv.ShardID, t *Store) (err error) {
		switch to := raise.To[tenant]; {
		case to == 0:
		case raise.Recovered:
			_, err = t.Node.BumpRevision(ctx, to)
		default:
			err = kv.SkipTo(ctx, t.Node, to)
		}
		return err
	})
	if err != nil {
		return err
	}
	s.cfg.Log.Info("raised the revisions above those of the old cluster", event.Repair,
		"revision", int64(raise.To[kv.DefaultTenant]))
	return s.cfg.Host.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return m.FinishRaise(), nil
	})
}

// eachRaised calls do, perhaps in parallel, for each tenant whose revisions a raise concerns. After
// a recovery, that leaves out the shards of unfinished jobs, and all that assign no revisions.
func (s *Store) eachRaised(
	ctx context.Context, raise *placement.Raise, do func(kv.ShardID, *Store) error,
) error {
	tenants := []kv.ShardID{kv.DefaultTenant}
	for _, shard := range s.tenantsWith(func(t *placement.Tenant) bool {
		return !t.Lost && (!raise.Recovered || isNoJob(t))
	}) {
		tenants = append(tenants, shard.ID)
	}
	return s.each(len(tenants), func(i int) error {
		t, err := s.cfg.Host.Follower(ctx, tenants[i])
		if err != nil {
			return err
		}
		if raise.Recovered {
			if r, err := t.read(ctx); err != nil || r.Mode != wire.ModePrimary {
				return err
			}
		}
		return do(tenants[i], t)
	})
}

// firstRevision returns the revision to which a raise takes a store that is at head.
func firstRevision(raise *placement.Raise, head kv.Revision, now time.Time) kv.Revision {
	floor := kv.RevisionOfTime(now)
	switch {
	case !raise.Recovered:
		return min(kv.RevisionAfter(head, raise.Taken, now), kv.BumpMax)
	case floor > kv.BumpMax/2: // a wrong clock must not hold up a recovery, whose plan has skipped
		return 0
	case raise.Planned == 0:
		return floor
	}
	return min(floor+max(head-raise.Planned, 0), kv.BumpMax) // it keeps a lead over the time
}

var errNoTime = errors.New("most nodes' clocks must agree, and show today's date. Set them, or " +
	"restore again with a --bump-revision")

// revisionOfTime returns kv.RevisionOfTime, or 0 unless most nodes agree on a plausible time.
func (s *Store) revisionOfTime() kv.Revision {
	now, agreed := cmp.Or(s.cfg.Cluster, s).cfg.Time()
	if floor := kv.RevisionOfTime(now); agreed && floor <= kv.BumpMax/2 {
		return floor
	}
	return 0
}

// chooseRevisions records the first revision of each tenant, unless the map has them.
func (s *Store) chooseRevisions(ctx context.Context) error {
	raise := s.shardMap().Raising()
	if raise == nil || raise.To != nil {
		return nil
	}
	if !raise.Recovered && s.revisionOfTime() == 0 {
		return errNoTime
	}
	now, _ := s.cfg.Time()
	var mu sync.Mutex
	to := map[kv.ShardID]kv.Revision{}
	err := s.eachRaised(ctx, raise, func(tenant kv.ShardID, t *Store) error {
		head, err := t.Node.Range(ctx, kv.RangeRequest{Limit: 1, KeysOnly: true})
		mu.Lock()
		defer mu.Unlock()
		to[tenant] = firstRevision(raise, head.Revision, now)
		return err
	})
	if err != nil {
		return fmt.Errorf("read the revisions: %w", err)
	}
	return s.cfg.Host.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return m.ChooseRaise(to), nil
	})
}
