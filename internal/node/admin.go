package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// clusterAdmin changes the cluster's map for administrators: its nodes, and the
// placement of shards.
type clusterAdmin struct {
	*resources
	node adminNode
}

// adminNode has the methods of the node that clusterAdmin calls.
type adminNode interface {
	Statuses(ctx context.Context) ([]kv.StatusAnswer, error)
	Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error)
	isRunning(id kv.NodeID) bool
	replaceMap(ctx context.Context, next *placement.Map) (*placement.Map, error)
	RefreshMap(ctx context.Context) error
}

var _ kv.NodeAdmin = (*clusterAdmin)(nil)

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

// reports asks all nodes for their status.
func (a *clusterAdmin) reports(ctx context.Context) (*placement.Reports, error) {
	answers, err := a.node.Statuses(ctx)
	return placement.NewReports(answers), err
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
	return err == nil && hello.Cluster == r.dir.desc.Cluster && hello.Node.ID == id
}

// errSkipChange is returned by a change that has nothing to do, and does not mind if the map is
// old. changeMap then returns nil without asking the leader.
var errSkipChange = errors.New("the map is left as it is")

// changeMap replaces the cluster's map by the result of change, which may also refuse, or return
// the map as it is. change gets this node's map, which may be old, and is then called again with
// a newer one. So each of these outcomes needs the leader of the system shard.
func (a *clusterAdmin) changeMap(
	ctx context.Context, change func(*placement.Map) (placement.Map, error),
) error {
	for began, refreshed := time.Now(), false; ; refreshed = true {
		m := a.namedMap()
		next, refusal := change(&m)
		replaces := refusal == nil && next.Version() != m.Version()
		switch {
		case errors.Is(refusal, errSkipChange):
			return nil
		case replaces:
			if err := a.proposeMap(ctx, &next, began); !errors.Is(err, kv.ErrConflict) {
				return err
			}
		case refreshed:
			return refusal
		}
		switch err := a.node.RefreshMap(ctx); {
		case err != nil && refusal != nil:
			// The refusal may name the nodes that are down. It is not wrapped: it may be wrong.
			return fmt.Errorf("%w; by this node's map, which may be old: %v", err, refusal)
		case err != nil:
			return err
		case a.shards.Map().Version() > m.Version():
		case !replaces:
			return refusal
		case !pauseMap(ctx): // a node of an earlier version may have answered with an old map
			return fmt.Errorf("%w: the cluster's map changes all the time", kv.ErrTimeout)
		}
	}
}

// changeShards is changeMap, and reports whether the map had the change already. The last call
// of change counts: only that one has got the map of the system shard.
func (a *clusterAdmin) changeShards(
	ctx context.Context, change func(*placement.Map) (placement.Map, error),
) (unchanged bool, err error) {
	err = a.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		next, err := change(m)
		unchanged = next.Version() == m.Version()
		return next, err
	})
	return unchanged, err
}

// proposeMap has the system shard replace the map. It retries if a node has just started, and
// returns kv.ErrConflict if another change came first.
func (a *clusterAdmin) proposeMap(ctx context.Context, next *placement.Map, began time.Time) error {
	for {
		replaced, err := a.node.replaceMap(ctx, next)
		switch {
		case err == nil:
			a.shards.Offer(replaced)
			return nil
		case !errors.Is(err, kv.ErrNotReady):
			return err
		case !a.awaitsGreeting(began):
			return a.explainNotReady(err)
		case !pauseMap(ctx):
			return err
		}
	}
}

// awaitsGreeting reports whether all nodes are connected, but one may not have told the leader its
// version since a time. It does so with its next greeting.
func (a *clusterAdmin) awaitsGreeting(since time.Time) bool {
	return time.Since(since) < 2*greetPause && a.threads.get() != nil &&
		a.absent(func(kv.NodeID) bool { return true }) == ""
}

// namedMap returns the map. If it has no nodes yet, the nodes of the configuration are
// added, and its number of replicas, which all of them share.
func (a *clusterAdmin) namedMap() placement.Map {
	m := *a.shards.Map()
	if len(m.Nodes) > 0 {
		return m
	}
	if m.System.Replicas = a.cfg.Cluster.Replicas; a.cfg.Cluster.Everywhere {
		m.System.Replicas = placement.Everywhere
	}
	for _, node := range a.listedNodes(&m) {
		m.Nodes = append(m.Nodes, placement.Node{ID: node.ID, Name: node.Name, Peer: node.Peer})
	}
	return m
}

// mapPause is the time between two attempts to change the map.
const mapPause = 50 * time.Millisecond

// pauseMap waits for mapPause. It reports false if ctx ends before.
func pauseMap(ctx context.Context) bool {
	select {
	case <-time.After(mapPause):
		return true
	case <-ctx.Done():
		return false
	}
}

// replaceMap asks the system shard to replace the cluster's map, and returns its
// current one.
func (s *store) replaceMap(ctx context.Context, next *placement.Map) (*placement.Map, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{
		Map: &wire.MapRequest{Next: next.Proposal()},
	})
	return r.Map, err
}

// RefreshMap makes this node's map at least as new as the cluster's was at the call. It fails
// unless the system shard has a leader that a majority follows.
func (s *store) RefreshMap(ctx context.Context) error {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{
		Map: &wire.MapRequest{Known: s.shards.Map().Version(), Linearizable: true},
	})
	if err == nil {
		s.shards.Offer(r.Map)
	}
	return err
}
