// Package samples keeps the last hour of every node's load and resources, for graphs.
//
// Each node samples itself, and copies the new samples of the others once a minute and whenever a
// client asks. So the past of a node that is down stays visible, and a node that restarts gets
// its own past back. Nothing is stored on disk, and nothing needs a quorum.
//
// Invariants:
//
//  1. All times in a History are multiples of the interval, by its own node's clock.
//  2. It has at most an hour of samples for each member, and a sample has a bounded size.
//  3. Samples contain no keys and no names of users.
package samples

import (
	"cmp"
	"context"
	"encoding/json"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

const (
	intervalSeconds = 10
	keptSeconds     = 3600
	copySeconds     = 60
	topic           = "samples"
)

// Report has the samples of all members, ordered by ID.
type Report struct {
	// Time is now, in Unix time.
	Time            int64    `json:"time"`
	IntervalSeconds int64    `json:"interval_seconds"`
	Nodes           []Series `json:"nodes"`
}

// Series are the samples of one node, the oldest first.
type Series struct {
	ID      kv.NodeID `json:"id"`
	Name    string    `json:"name"`
	Samples []Sample  `json:"samples"`
}

// History is one node's copy of all samples. It is safe for concurrent use.
type History struct {
	self    kv.NodeID
	cluster meter.Cluster

	mu    sync.Mutex
	nodes map[kv.NodeID][]Sample
}

// New returns an empty History, which answers the other nodes of a cluster.
func New(self kv.NodeID, cluster meter.Cluster) *History {
	h := &History{self: self, cluster: cluster, nodes: map[kv.NodeID][]Sample{}}
	cluster.Answer(topic, h.answer)
	return h
}

// Run samples the node until ctx ends.
func (h *History) Run(ctx context.Context, read func(context.Context) Reading) {
	const interval = intervalSeconds * time.Second
	lastAt, last := time.Now(), read(ctx)
	for {
		// The first sample covers at least a second.
		next := time.Now().Add(time.Second).Truncate(interval).Add(interval)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(next)):
		}
		now, reading := time.Now(), read(ctx)
		s := between(&last, &reading, now.Sub(lastAt))
		s.Time, lastAt, last = now.Round(interval).Unix(), now, reading
		h.add(h.self, []Sample{s})
		if s.Time%copySeconds == 0 {
			h.copyFromPeers(ctx)
		}
	}
}

// Report returns the samples after a Unix time. It waits up to a second for other nodes.
func (h *History) Report(ctx context.Context, after int64) Report {
	r := Report{Time: time.Now().Unix(), IntervalSeconds: intervalSeconds}
	for _, member := range h.copyFromPeers(ctx) {
		r.Nodes = append(r.Nodes, Series{member.Node, member.Name, h.after(member.Node, after)})
	}
	slices.SortFunc(r.Nodes, func(a, b Series) int { return cmp.Compare(a.ID, b.ID) })
	return r
}

// question asks other nodes for their new samples. The answer is a map like History.nodes.
type question struct {
	From kv.NodeID `json:"from"`
	// Time is now. Like all times in the question and its answer, it is by the clock of From.
	Time int64 `json:"time"`
	// Newest has the time of the last sample that From has of each node.
	Newest map[kv.NodeID]int64 `json:"newest"`
}

// copyFromPeers adds the new samples of the other nodes, and returns an answer for each member.
func (h *History) copyFromPeers(ctx context.Context) []meter.Answer {
	query, _ := json.Marshal(question{h.self, time.Now().Unix(), h.newest()}) // only integers
	answers := h.cluster.AskAll(ctx, topic, query)
	for _, a := range answers {
		var nodes map[kv.NodeID][]Sample
		if a.Err == nil && json.Unmarshal(a.Data, &nodes) == nil {
			h.add(a.Node, nodes[a.Node])
			h.add(h.self, nodes[h.self])
		}
	}
	return answers
}

func (h *History) answer(query []byte) []byte {
	var q question
	if json.Unmarshal(query, &q) != nil {
		return nil
	}
	skew := intervalSeconds * int64(math.Round(float64(q.Time-time.Now().Unix())/intervalSeconds))
	newest, hasAsked := q.Newest[h.self]
	nodes := map[kv.NodeID][]Sample{h.self: h.after(h.self, newest-skew)}
	if !hasAsked { // it may have restarted
		nodes[q.From] = h.after(q.From, 0)
	}
	for _, list := range nodes {
		for i := range list {
			list[i].Time += skew
		}
	}
	data, _ := json.Marshal(nodes) // only finite numbers
	return data
}

// add adds the samples that are new. It drops all that are too old, and those that are in the
// future because the clock was set back.
func (h *History) add(node kv.NodeID, samples []Sample) {
	if len(samples) == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range samples {
		if i, found := search(h.nodes[node], s.Time); !found {
			h.nodes[node] = slices.Insert(h.nodes[node], i, s)
		}
	}
	now := time.Now().Unix()
	for id, list := range h.nodes {
		first, _ := search(list, now-keptSeconds+1)
		end, _ := search(list, now+intervalSeconds)
		if h.nodes[id] = list[first:end]; first == end {
			delete(h.nodes, id)
		}
	}
}

// after returns a copy of a node's samples after a Unix time. It is not nil.
func (h *History) after(node kv.NodeID, unix int64) []Sample {
	h.mu.Lock()
	defer h.mu.Unlock()
	first, _ := search(h.nodes[node], unix+1)
	return append([]Sample{}, h.nodes[node][first:]...)
}

func (h *History) newest() map[kv.NodeID]int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	times := map[kv.NodeID]int64{}
	for id, list := range h.nodes {
		times[id] = list[len(list)-1].Time
	}
	return times
}

func search(list []Sample, unix int64) (int, bool) {
	return slices.BinarySearchFunc(list, unix, func(s Sample, unix int64) int {
		return cmp.Compare(s.Time, unix)
	})
}
