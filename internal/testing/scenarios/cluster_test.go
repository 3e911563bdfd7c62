package scenarios

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// setting describes a cluster. The zero value is three nodes with one data shard.
type setting struct {
	nodes     int
	comparing replica.Comparing
	splitAt   []string
	mode      replica.ReadMode
	timers    map[kv.NodeID]timing.Settings
	// bounds and watches, if set, change the bounds of a real node.
	bounds  func(*replica.Bounds)
	watches func(*watch.Bounds)
	// pebble gives the nodes the engine of real nodes.
	pebble bool
	bug    mutant.Mutant
	// replicas is 3 by default. health gives the nodes monitors.
	replicas       int
	health         bool
	usersUnknownAt func(now wire.Instant) wire.Instant
}

// cluster is a simulated cluster with clients.
type cluster struct {
	*sim.Cluster
	nodes []*node
	// told is the highest revision that a client knows, writes are the answered writes.
	told   kv.Revision
	writes map[kv.Revision]*op
	lastOp uint64
}

// node is a node with its clients.
type node struct {
	*sim.Node
	st  *cluster
	ops map[uint64]*op
}

func newCluster(set setting) *cluster {
	st := &cluster{writes: map[kv.Revision]*op{}}
	if set.nodes == 0 {
		set.nodes = 3
	}
	o := sim.Options{
		Layout: placement.Layout{
			Shards: 1 + len(set.splitAt), Replicas: max(min(3, set.nodes), set.replicas),
		},
		Health: set.health, UsersUnknownAt: set.usersUnknownAt,
		ReadMode: set.mode, Mutant: set.bug, Pebble: set.pebble, Timers: set.timers,
		Bounds: replica.DefaultBounds(), Watches: watch.DefaultBounds(), Comparing: set.comparing,
		Replied: func(n *sim.Node, r *worker.Reply) { st.replied(st.node(n.ID), r) },
		Stopped: func(n *sim.Node) { st.node(n.ID).loseOps() },
	}
	for i := range set.nodes {
		o.Layout.Nodes = append(o.Layout.Nodes, kv.NodeID(i+1))
	}
	for _, key := range set.splitAt {
		o.Layout.SplitAt = append(o.Layout.SplitAt, []byte(key))
	}
	if set.bounds != nil {
		set.bounds(&o.Bounds)
	}
	if set.watches != nil {
		set.watches(&o.Watches)
	}
	st.Cluster = sim.NewCluster(o)
	for _, n := range st.Nodes {
		st.nodes = append(st.nodes, &node{Node: n, st: st, ops: map[uint64]*op{}})
	}
	return st
}

// raise starts all nodes, and waits until every shard has its preferred leader.
func (st *cluster) raise() {
	for _, h := range st.nodes {
		h.Start()
	}
	st.awaitPreferred()
}

// awaitPreferred waits until the first node of each shard leads it.
func (st *cluster) awaitPreferred() {
	st.Until("the preferred leaders", 30*time.Second, func() bool {
		for _, s := range st.Shards() {
			if l := st.leaderOf(s.ID); l == nil || l.ID != s.Nodes[0] {
				return false
			}
		}
		return true
	})
}

// restorePreferred asks for the preferred leaders, as an operator would. By itself, a node that
// keeps failing gets its leaderships back only after minutes.
func (st *cluster) restorePreferred() {
	st.Until("all replicas", 30*time.Second, st.Healthy)
	for _, s := range st.Shards() {
		l := st.leader(s.ID)
		until := l.Now() + wire.Instant(30*time.Second)
		st.must(l.Replica(s.ID).Members().RequestTransfer(s.Nodes[0], until))
	}
	st.awaitPreferred()
}

func (st *cluster) must(err error) {
	if err != nil {
		st.Failf("%w", err)
	}
}

func (st *cluster) node(id kv.NodeID) *node { return st.nodes[id-1] }

// leaderOf returns the node that leads a shard and serves, nil if there is none.
func (st *cluster) leaderOf(shard kv.ShardID) *node {
	if n := st.Leader(shard); n != nil {
		return st.node(n.ID)
	}
	return nil
}

// leader is leaderOf, but fails if there is no leader.
func (st *cluster) leader(shard kv.ShardID) *node {
	h := st.leaderOf(shard)
	if h == nil {
		st.Failf("nobody leads %v", shard)
	}
	return h
}

// others returns the nodes except some.
func (st *cluster) others(but ...*node) []*node {
	var list []*node
next:
	for _, h := range st.nodes {
		for _, b := range but {
			if h == b {
				continue next
			}
		}
		list = append(list, h)
	}
	return list
}

// isolate cuts the links between a node and some others, or all others.
func (st *cluster) isolate(h *node, from ...*node) {
	var nodes []*sim.Node
	for _, o := range from {
		nodes = append(nodes, o.Node)
	}
	st.Isolate(h.Node, nodes...)
}

// tick is the tick of a real node.
const tick = 50 * time.Millisecond
