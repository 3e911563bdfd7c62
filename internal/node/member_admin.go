package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// RemoveNode implements kv.NodeAdmin.
func (a *clusterAdmin) RemoveNode(ctx context.Context, id kv.NodeID) error {
	if id == a.self.ID {
		a.ownRemovals.Add(1)
		defer a.ownRemovals.Add(-1)
	}
	err := a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		node := m.Node(id)
		switch {
		case node == nil || node.State == placement.NodeGone:
			return placement.Map{}, kv.ErrNodeNotFound
		case node.State == placement.NodeLeaving:
			return *m, nil
		}
		reports, err := a.reports(ctx)
		if err != nil {
			return placement.Map{}, err
		}
		return m.Leave(id, reports)
	})
	if err != nil {
		return a.explainNoMajority(err, id)
	}
	return a.awaitGone(ctx, id)
}

// awaitGone waits until a leaving node has left, and drops it from the map. Without a caller that
// waits, finishLeaving does that.
func (a *clusterAdmin) awaitGone(ctx context.Context, id kv.NodeID) error {
	var leftAt time.Time
	return a.awaitSafety(ctx, id, "is leaving", func(m *placement.Map, f *placement.Safety) error {
		if m.IsGone(id) {
			return nil
		}
		if err := f.HasLeft(id); err != nil {
			return err
		}
		leftAt = cmp.Or(leftAt, time.Now())
		if id != a.self.ID && a.node.isRunning(id) && time.Since(leftAt) < leavePause {
			return kv.Because(kv.ErrUnfinished, "it is answering its last requests")
		}
		err := a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
			if m.IsGone(id) {
				return *m, errSkipChange
			}
			return m.Remove(id)
		})
		if err != nil {
			return kv.Because(kv.ErrUnfinished, "it is still listed: %v", err)
		}
		return nil
	})
}

// DrainNode implements kv.NodeAdmin.
func (a *clusterAdmin) DrainNode(
	ctx context.Context, id kv.NodeID, drained bool,
) (unchanged bool, err error) {
	err = a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		unchanged = false
		node := m.Node(id)
		switch {
		case node == nil || node.State == placement.NodeGone:
			return placement.Map{}, kv.ErrNodeNotFound
		case node.State == placement.NodeLeaving:
			return placement.Map{}, kv.Invalid("node %q is leaving the cluster", node.Name)
		case drained == (node.State == placement.NodeDrained) && !(drained && m.HasReplica(id)):
			unchanged = true
			return *m, nil
		case !drained:
			return m.Refill(id)
		}
		reports, err := a.reports(ctx)
		if err != nil {
			return placement.Map{}, err
		}
		return m.Drain(id, reports)
	})
	if err != nil || !drained {
		return unchanged, a.explainNoMajority(err, id)
	}
	mayGo := func(m *placement.Map, f *placement.Safety) error {
		if m.Node(id).State == placement.NodeMember {
			return kv.Invalid("the drain of %s is called off: somebody has undone it", m.NameOf(id))
		}
		return f.MayGo(id)
	}
	return unchanged, a.awaitSafety(ctx, id, "is being drained", mayGo)
}

// PromoteNode implements kv.NodeAdmin.
func (a *clusterAdmin) PromoteNode(ctx context.Context, id kv.NodeID) error {
	err := a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		reports, err := a.reports(ctx)
		if err != nil {
			return placement.Map{}, err
		}
		return m.Promote(id, reports)
	})
	if err != nil {
		return err
	}
	votes := func(_ *placement.Map, f *placement.Safety) error { return f.Votes(id) }
	return a.awaitSafety(ctx, id, "is being promoted", votes)
}

// awaitSafety assesses the cluster until check returns anything but kv.ErrUnfinished. If ctx ends
// first, the error has the node, its state, and the last reason.
func (a *clusterAdmin) awaitSafety(
	ctx context.Context, id kv.NodeID, state string,
	check func(*placement.Map, *placement.Safety) error,
) error {
	reason := kv.ErrUnfinished
	for {
		m := a.namedMap()
		if reports, err := a.reports(ctx); err == nil {
			reason = check(&m, placement.Assess(&m, reports))
			if !errors.Is(reason, kv.ErrUnfinished) {
				return reason
			}
		}
		select {
		case <-time.After(assessPause(&m)):
			continue
		case <-ctx.Done():
		case <-a.stopping.Done():
		}
		return fmt.Errorf("%s %s: %w", m.NameOf(id), state, reason)
	}
}

// assessPause returns the least time between two assessments. Their cost grows with the shards.
func assessPause(m *placement.Map) time.Duration {
	return mapPause + time.Duration(len(m.Shards))*time.Second/shardsPerPause
}
