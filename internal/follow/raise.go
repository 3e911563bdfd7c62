package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// isRaising reports whether the cluster is restored, and has yet to raise its revisions. It serves
// no client then, in any tenant. It does not block.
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
	tenants := slices.Sorted(maps.Keys(raise.To))
	err := s.each(len(tenants), func(i int) error {
		t, err := s.cfg.Host.Follower(ctx, tenants[i])
		if err != nil {
			return err
		}
		return kv.SkipTo(ctx, t.Node, raise.To[tenants[i]])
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
	if s.revisionOfTime() == 0 {
		return errNoTime
	}
	now, _ := s.cfg.Time()
	tenants := []kv.ShardID{kv.DefaultTenant}
	for _, shard := range s.tenantsWith(func(t *placement.Tenant) bool { return !t.Lost }) {
		tenants = append(tenants, shard.ID)
	}
	first := make([]kv.Revision, len(tenants))
	err := s.each(len(tenants), func(i int) error {
		t, err := s.cfg.Host.Follower(ctx, tenants[i])
		if err != nil {
			return err
		}
		head, err := t.Node.Range(ctx, kv.RangeRequest{Limit: 1, KeysOnly: true})
		first[i] = min(kv.RevisionAfter(head.Revision, raise.Taken, now), kv.BumpMax)
		return err
	})
	if err != nil {
		return fmt.Errorf("read the revisions: %w", err)
	}
	to := map[kv.ShardID]kv.Revision{}
	for i, tenant := range tenants {
		to[tenant] = first[i]
	}
	return s.cfg.Host.ChangeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return m.ChooseRaise(to), nil
	})
}
