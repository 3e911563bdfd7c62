package node

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/node/datadir"
)

// resources are what the parts of a node share.
type resources struct {
	cfg Config
	log *slog.Logger
	dir *datadir.Dir
	// shards has the shard map.
	shards *placement.Source
	stores
	// self describes this node to its peers.
	self      wire.Node
	transport *transport.Transport
	// oldPeers has, by node ID, the error of each peer that was last refused for its release.
	oldPeers sync.Map
	// threads are nil until the member's role is decided.
	threads threads
	// systemState is the last known state of the system shard, nil at first.
	systemState systemState
	users       userTrust
	calls       callMeter
	completers  completers
	measured    *measured
	findings
	wall wallClock
	// writeRate is the bytes of the puts that were applied in the last second.
	writeRate   atomic.Int64
	cacheLimits cacheLimits
	// widening is true if the founders are getting their replicas: see widen.
	widening atomic.Bool
	// doubtsHistory is worker.Worker.DoubtsHistory.
	doubtsHistory atomic.Bool
	// isOldCopy is what worker.Worker.IsOldCopy has said last.
	isOldCopy atomic.Bool
	// ownRemovals counts the calls that wait for the removal of this node. It stays to answer.
	ownRemovals atomic.Int32
	// running counts the node's own goroutines; stopping ends them, stopped is closed
	// when the threads have ended.
	running  sync.WaitGroup
	stopping context.Context
	stop     context.CancelFunc
	stopped  chan struct{}
	*failure
}

// Standing implements kv.Maintainer.
func (r *resources) Standing() kv.Standing {
	st := kv.Standing{Cluster: r.dir.Desc.Cluster, Node: r.self.ID}
	if known := r.systemState.Load(); known != nil {
		st.Leader, st.Term = known.Leader, known.Term
	}
	if at := r.systemState.leaderLostAt.Load(); at != nil {
		st.LeaderLostAt = *at
	}
	return st
}

// systemState is what the node last heard of the system shard.
type systemState struct {
	atomic.Pointer[worker.SystemState]
	leaderLostAt atomic.Pointer[time.Time]
}

// update stores a new state, and returns the one before. One thread calls it.
func (s *systemState) update(next *worker.SystemState) (before *worker.SystemState) {
	if before = s.Load(); before != nil && before.Leader != 0 && next.Leader == 0 {
		s.leaderLostAt.Store(new(time.Now()))
	}
	s.Store(next)
	return before
}

// alarms returns the known alarms. Callers must not change them.
func (r *resources) alarms() []kv.Alarm {
	if known := r.systemState.Load(); known != nil {
		return known.Alarms
	}
	return nil
}

// nodes returns the nodes of the cluster from its map or, as long as none has joined or
// left, from the configuration.
func (r *resources) nodes() []wire.Node { return nodesOf(r.shards.Map(), r.cfg.Cluster) }

func nodesOf(m *placement.Map, founding Cluster) []wire.Node {
	if len(m.Nodes) == 0 {
		return founding.nodes()
	}
	var list []wire.Node
	for _, node := range m.Nodes {
		if node.State != placement.NodeGone {
			list = append(list, wire.Node{ID: node.ID, Name: node.Name, Peer: node.Peer})
		}
	}
	return list
}

// suggestAddresses has the transport also try the addresses of the configuration. Those of the
// map are of no use if all nodes have moved at once.
func (r *resources) suggestAddresses() {
	for _, node := range r.nodes() {
		for _, member := range slices.Concat(r.cfg.Cluster.Members, r.cfg.Cluster.Hints) {
			if member.Name == node.Name {
				r.transport.Suggest(node.ID, member.Peer)
			}
		}
	}
}

// listedNodes is nodes. But if the map lists none, it has the addresses at which they are
// reached: one that has moved since the cluster was created could not write that into the map.
func (r *resources) listedNodes(m *placement.Map) []wire.Node {
	nodes := nodesOf(m, r.cfg.Cluster)
	if len(m.Nodes) > 0 {
		return nodes
	}
	for _, p := range r.transport.Peers() {
		at := slices.IndexFunc(nodes, func(n wire.Node) bool { return n.ID == p.Node.ID })
		if at >= 0 && p.Connected {
			nodes[at].Peer = p.Node.Peer
		}
	}
	return nodes
}

// shardsOf returns the shards that the map places on a node.
func (r *resources) shardsOf(self kv.NodeID) []*placement.Shard {
	return r.shards.Map().ShardsOn(self)
}
