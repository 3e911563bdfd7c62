package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/kv"
)

// A node's calls to a shard wait if they take waitFactor times as long as the cluster's fastest
// write, and waitMargin. A shard is saturated if most of its calls wait, and queuedMin at a time
// for the shards of its leader.
const (
	waitFactor = 3
	waitMargin = 5 * time.Millisecond
	queuedMin  = 4
	// turnsPerWrite is how often a write waits for a process to run: for its leader, for a
	// follower, for the leader again, and for the caller.
	turnsPerWrite = 4
)

// wait sums up the calls to a shard, from all nodes.
type wait struct {
	// calls and waiting are per second. nodes is the number of nodes whose calls wait.
	calls, waiting float64
	nodes          int
	// queued is the mean number of calls in flight on these, by Little's law.
	queued float64
	// resource is what the node with the most of them waits for.
	resource kv.Resource
	most     float64
	// atLeader is true if the leader's own calls wait.
	atLeader  bool
	readBytes int64
}

// waits returns the calls to each shard that has had any. It leaves out those that the node suspect
// sends to other leaders and that wait for the network: its own link may be slow.
func (r *Reports) waits(m *Map, suspect kv.NodeID, delays health.Delays) map[kv.ShardID]wait {
	var fastest time.Duration
	for _, st := range r.answered {
		if st.Calls != nil && st.Calls.FastestWrite > 0 {
			fastest = min(cmp.Or(fastest, st.Calls.FastestWrite), st.Calls.FastestWrite)
		}
	}
	all := map[kv.ShardID]wait{}
	for _, n := range m.Nodes { // in order, so that the sums are the same each time
		st := r.answered[n.ID]
		if st == nil || st.Calls == nil {
			continue
		}
		for _, c := range st.Calls.Shards {
			w := all[c.Shard]
			w.calls, w.readBytes = w.calls+c.PerSecond, w.readBytes+c.ReadBytes
			unloaded := r.unloadedLatency(delays, n.ID, m.Shard(c.Shard))
			atLeader := r.leaderOf(c.Shard) == n.ID
			if n.ID == suspect && !atLeader && c.WaitsFor == kv.ResourceNetwork {
				w.calls -= c.PerSecond
			} else if c.Latency >= waitFactor*max(fastest, unloaded)+waitMargin {
				w.add(&c, atLeader)
			}
			all[c.Shard] = w
		}
	}
	return all
}

// unloadedLatency returns how long the hosts would delay a caller's write to a shard without any
// load. A node that is short of CPU is late because of its own load, so it does not count. The
// shard is nil if it was merged.
func (r *Reports) unloadedLatency(d health.Delays, caller kv.NodeID, s *Shard) time.Duration {
	var late time.Duration
	for node, ofNode := range d.Late {
		takesPart := node == caller || s != nil && slices.Contains(s.Nodes, node)
		if takesPart && !r.shortOfCPU(node) {
			late = max(late, ofNode)
		}
	}
	return turnsPerWrite*late + d.Sync
}

func (w *wait) add(c *kv.ShardCalls, atLeader bool) {
	queued := c.PerSecond * c.Latency.Seconds()
	if queued > w.most {
		w.resource, w.most = c.WaitsFor, queued
	}
	w.waiting, w.queued, w.nodes = w.waiting+c.PerSecond, w.queued+queued, w.nodes+1
	w.atLeader = w.atLeader || atLeader
}

// isGeneral reports whether most calls wait. It is false if a single other node waits for the
// network: its own link may be the cause.
func (w *wait) isGeneral() bool {
	return 2*w.waiting > w.calls &&
		(w.nodes > 1 || w.atLeader || w.resource != kv.ResourceNetwork)
}

func (w *wait) latency() time.Duration {
	return time.Duration(w.queued / w.waiting * float64(time.Second))
}

// leaderOf returns the node that leads a shard, 0 for none.
func (r *Reports) leaderOf(shard kv.ShardID) kv.NodeID {
	if st := r.leaders[shard]; st != nil {
		return st.Leader
	}
	return 0
}

// shortOfCPU reports whether a node has answered that it is.
func (r *Reports) shortOfCPU(node kv.NodeID) bool {
	st := r.answered[node]
	return st != nil && st.Calls != nil && st.Calls.ShortOfCPU
}
