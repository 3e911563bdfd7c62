package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// RemoveNode implements kv.NodeAdmin.
func (a *clusterAdmin) RemoveNode(ctx context.Context, id kv.NodeID) error {
	if id != a.self.ID {
		return a.removeNode(ctx, id)
	}
	a.ownRemovals.Add(1)
	defer a.ownRemovals.Add(-1)
	// The others cut this node off when they drop it, so their last answer may never come.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(a.working, cancel)()
	if err := a.removeNode(ctx, id); !errors.Is(a.cause(), ErrRemoved) {
		return err
	}
	return nil
}

func (a *clusterAdmin) removeNode(ctx context.Context, id kv.NodeID) error {
	_, err := a.request(ctx, func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		return m.RequestLeave(id, r)
	})
	if err != nil {
		return a.outage().ExplainNoMajority(err, id)
	}
	return a.awaitGone(ctx, id)
}

// awaitGone waits until a leaving node has left, and drops it from the map. Without a caller that
// waits, finishLeaving does that.
func (a *clusterAdmin) awaitGone(ctx context.Context, id kv.NodeID) error {
	var leftAt time.Time
	return a.awaitSafety(ctx, id, "is leaving", func(f *verdict.Verdict, id kv.NodeID) error {
		if a.shards.Map().IsGone(id) {
			return nil
		}
		if err := f.HasLeft(id); err != nil {
			return err
		}
		leftAt = cmp.Or(leftAt, time.Now())
		if id != a.self.ID && a.node.isRunning(id) && time.Since(leftAt) < leavePause {
			return kv.Because(kv.ErrUnfinished, "it is answering its last requests")
		}
		if err := a.changeMap(ctx, dropNode(id)); err != nil {
			return kv.Because(kv.ErrUnfinished, "it is still listed: %v", err)
		}
		return nil
	})
}

// dropNode returns the change that drops a node which has left.
func dropNode(id kv.NodeID) func(*placement.Map) (placement.Map, error) {
	return func(m *placement.Map) (placement.Map, error) {
		if m.IsGone(id) {
			return *m, errSkipChange
		}
		return m.Remove(id)
	}
}

// DrainNode implements kv.NodeAdmin.
func (a *clusterAdmin) DrainNode(
	ctx context.Context, id kv.NodeID, drained bool,
) (unchanged bool, err error) {
	drain := func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		return m.RequestDrain(id, drained, r)
	}
	if unchanged, err = a.request(ctx, drain); err != nil || !drained {
		return unchanged, a.outage().ExplainNoMajority(err, id)
	}
	return unchanged, a.awaitSafety(ctx, id, "is being drained", (*verdict.Verdict).HasDrained)
}

// PromoteNode implements kv.NodeAdmin.
func (a *clusterAdmin) PromoteNode(ctx context.Context, id kv.NodeID) error {
	promote := func(m *placement.Map, r *placement.Reports) (placement.Map, error) {
		return verdict.Judge(m, r).Promote(id)
	}
	// Scripts promote a learner as soon as it serves, which is before it has its replicas.
	catchingUp, cancel := context.WithTimeout(ctx, a.cfg.RequestTimeout/2)
	defer cancel()
	var err error
	poll(catchingUp, assessPause(a.shards.Map()), func() bool {
		_, err = a.request(ctx, promote)
		return !errors.Is(err, kv.ErrConflict) || !a.node.isRunning(id)
	})
	if err != nil {
		return err
	}
	return a.awaitSafety(ctx, id, "is being promoted", (*verdict.Verdict).Votes)
}

// awaitSafety assesses the cluster until check returns anything but kv.ErrUnfinished. If ctx ends
// first, the error has the node, its state, and the last reason.
func (a *clusterAdmin) awaitSafety(
	ctx context.Context, id kv.NodeID, state string,
	check func(*verdict.Verdict, kv.NodeID) error,
) error {
	reason := kv.ErrUnfinished
	for {
		m := a.namedMap()
		if reports, err := a.reports(ctx); err == nil {
			reason = check(verdict.Judge(&m, reports), id)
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
	return pollPause + time.Duration(m.DataShardCount())*time.Second/placement.ShardsPerPause
}

// AddNode implements kv.NodeAdmin.
func (a *clusterAdmin) AddNode(ctx context.Context, name, peer string) (kv.NodeID, error) {
	return a.announce(ctx, lifecycle.Newcomer{Name: name, Peer: peer})
}

// AddLearner implements kv.NodeAdmin.
func (a *clusterAdmin) AddLearner(ctx context.Context, name, peer string) (kv.NodeID, error) {
	return a.announce(ctx, lifecycle.Newcomer{Name: name, Peer: peer, Learner: true})
}

// announce adds a node that has not started yet.
func (a *clusterAdmin) announce(ctx context.Context, node lifecycle.Newcomer) (kv.NodeID, error) {
	if err := a.cfg.Cluster.checkName(node.Name); err != nil && node.Name != "" {
		return 0, kv.Invalid("name: %v", err)
	}
	a.awaitLeft(ctx, node.Name, node.Peer)
	id, _, err := a.addNode(ctx, node)
	return id, err
}

// awaitLeft waits a while if a node with a name or an address is leaving. A node of an earlier
// version confirms a removal before it is over, and scripts then add the member again at once.
func (a *clusterAdmin) awaitLeft(ctx context.Context, name, peer string) {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.RequestTimeout/2)
	defer cancel()
	a.awaitMap(ctx, func(m *placement.Map) bool {
		known, _ := m.Find(name, peer) // addNode reports the error
		return known == nil || known.State != placement.NodeLeaving
	})
}

// addNode returns the ID of a newcomer, and whether it got that only now.
func (a *clusterAdmin) addNode(
	ctx context.Context, node lifecycle.Newcomer,
) (id kv.NodeID, isNew bool, err error) {
	if err := checkAddress(node.Peer); err != nil {
		return 0, false, err
	}
	reports := func() (*placement.Reports, error) { return a.reports(ctx) }
	err = a.changeMap(ctx, func(m *placement.Map) (next placement.Map, err error) {
		next, id, err = node.Admit(m, a.node.isRunning, reports)
		isNew = m.Node(id) == nil
		if err == nil && !next.NewerThan(m) {
			err = errSkipChange // a member must be able to join again without a leader
		}
		return next, err
	})
	return id, isNew, err
}

// MoveNode implements kv.NodeAdmin.
func (a *clusterAdmin) MoveNode(ctx context.Context, id kv.NodeID, peer string) error {
	return a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return a.withAddress(ctx, m, id, peer)
	})
}

// withAddress is placement.Map.RequestAddress. If necessary, it asks who answers at the address.
func (r *resources) withAddress(
	ctx context.Context, m *placement.Map, id kv.NodeID, peer string,
) (placement.Map, error) {
	next, err := m.RequestAddress(id, peer, func() bool {
		hello, err := askForCluster(ctx, r.cfg, peer)
		return err == nil && hello.Cluster == r.dir.Desc.Cluster && hello.Node.ID == id
	})
	return next, cmp.Or(err, checkAddress(peer))
}

func checkAddress(peer string) error {
	if err := netaddr.Check(peer); err != nil {
		return kv.Invalid("%q is not host:port: %v", peer, err)
	}
	return nil
}
