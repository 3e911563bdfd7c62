package follow

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// awaitVerdict refuses a promotion that the status calls impossible, although both sides are equal.
// It waits for the next checks first, since an obstacle may just have been removed.
func (s *Store) awaitVerdict(ctx context.Context) error {
	for began := s.cfg.Runtime.Now(); s.known.Load().state() == kv.Following; {
		switch found := s.unexamined(ctx); {
		case len(found) == 0:
			return nil
		case s.since(began) > 2*checkPause || !s.cfg.Runtime.Sleep(ctx, stepPause):
			return kv.Invalid("the %s can't be promoted now: %s; see %s", s.noun(),
				strings.Join(found[:min(len(found), obstaclesMax)], "; "), s.statusCommand())
		}
	}
	return nil
}

// unexamined returns the obstacles that examine does not meet on this node, also those of tenants.
func (s *Store) unexamined(ctx context.Context) (found []string) {
	all := s.situation(s.known.Load())
	for i := range all.nodes {
		n := &all.nodes[i]
		if n.Problems[taskLag] != "" && n.Node != s.Standing().Node {
			found = append(found, all.problemOf(n, taskLag))
		}
	}
	found = slices.Compact(found)
	if text := all.problem(taskCheck); text != "" {
		found = append(found, text)
	}
	for _, shard := range s.tenantsWith(isInCatalog) {
		if t, err := s.cfg.Host.Follower(ctx, shard.ID); err == nil && !shard.Tenant.Lost {
			for _, text := range t.unexamined(ctx) {
				found = append(found, fmt.Sprintf("tenant %s: %s", shard.Tenant.Name, text))
			}
		}
	}
	return append(all.strays(), found...)
}
