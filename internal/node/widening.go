package node

import (
	"context"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// wideningMax is how long writes wait for widen, from the first election on.
const wideningMax = 3 * timing.Commit

// beginWidening starts widen in a new cluster whose first map leaves out some of its voters.
func (n *Node) beginWidening() {
	m := n.namedMap()
	if m.System.Replicas == placement.Everywhere && m.IsFirst() && m.IsNarrow() &&
		!n.membership.restarted {
		n.widening.Store(true)
		n.running.Go(n.widen)
	}
}

// widen gives all founders their replicas. The rebalancer would do so a little later. But whoever
// has started five members and seen a write succeed counts on five votes, so writes wait meanwhile.
func (n *Node) widen() {
	defer n.widening.Store(false)
	poll(n.stopping, pollPause, func() bool { return n.Standing().Leader != 0 })
	ctx, cancel := context.WithTimeout(n.stopping, n.cfg.Timers.Duration(wideningMax))
	defer cancel()
	poll(ctx, pollPause, func() bool { return n.tryWidening(ctx) })
}

// tryWidening does a step of widen, and reports whether all members vote.
func (n *Node) tryWidening(ctx context.Context) bool {
	m := n.namedMap()
	reports, err := n.reports(ctx)
	if err != nil {
		return false
	}
	if next, ok := m.Widen(reports); ok {
		_ = n.proposeMap(ctx, &next, time.Now()) // another founder may be first
		return false
	}
	return verdict.Judge(&m, reports).AllVote()
}

// awaitWidening holds a write back while widen runs.
func (r *resources) awaitWidening(ctx context.Context) error {
	if !r.widening.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.cfg.RequestTimeout)
	defer cancel()
	if !poll(ctx, pollPause, func() bool { return !r.widening.Load() }) {
		return fmt.Errorf("%w: the cluster is still being founded", kv.ErrTimeout)
	}
	return nil
}
