package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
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
	if node.Name != "" && !validName(node.Name) {
		return 0, kv.Invalid("name: %q %s", node.Name, nameRule)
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
	name, peer := node.Name, node.Peer
	err = a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		known, err := node.Find(m, a.node.isRunning)
		isNew = known == nil
		switch {
		case err != nil:
			return placement.Map{}, err
		case known != nil && known.Name == name && known.Peer == peer:
			id = known.ID
			return *m, errSkipChange // a member must be able to join again without a leader
		case known != nil:
			id = known.ID
			return m.Rename(known.ID, name, peer)
		}
		if _, _, err := net.SplitHostPort(peer); err != nil {
			return placement.Map{}, kv.Invalid("%q is not host:port: %v", peer, err)
		}
		if len(nodesOf(m, a.cfg.Cluster)) >= MembersMax {
			return placement.Map{}, kv.Invalid("the cluster has %d nodes, the maximum", MembersMax)
		}
		reports, err := a.reports(ctx)
		if err != nil {
			return placement.Map{}, err
		}
		join := m.Join
		if node.Learner {
			join = m.JoinAsLearner
		}
		next, err := join(name, peer, reports)
		if err == nil {
			id = next.Nodes[len(next.Nodes)-1].ID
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

// withAddress returns a map in which a node has a peer address. It gets that of another node only
// if it answers there. The other one then has the node's old address until it tells its own: no
// address is listed twice, and nodes that have exchanged theirs don't wait for each other.
func (r *resources) withAddress(
	ctx context.Context, m *placement.Map, id kv.NodeID, peer string,
) (placement.Map, error) {
	node := m.Node(id)
	if node == nil || node.State == placement.NodeGone {
		return placement.Map{}, kv.ErrNodeNotFound
	}
	if _, _, err := net.SplitHostPort(peer); err != nil {
		return placement.Map{}, kv.Invalid("%q is not host:port: %v", peer, err)
	}
	switch other, err := m.Find("", peer); {
	case err != nil:
		return placement.Map{}, err
	case other != nil && other.ID == id:
		return *m, nil
	case other != nil && r.answersAt(ctx, id, peer):
		return m.ExchangeAddresses(id, other.ID)
	case other != nil:
		return placement.Map{}, kv.Because(kv.ErrNodeExists,
			"the address %s is that of node %s", peer, other.Name)
	}
	return m.Rename(id, node.Name, peer)
}

// answerWait is how long answersAt waits.
const answerWait = time.Second

// answersAt reports whether a node of this cluster, which may be this one, answers at an address.
func (r *resources) answersAt(ctx context.Context, id kv.NodeID, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, answerWait)
	defer cancel()
	hello, err := askForCluster(ctx, r.cfg, address)
	return err == nil && hello.Cluster == r.dir.Desc.Cluster && hello.Node.ID == id
}
