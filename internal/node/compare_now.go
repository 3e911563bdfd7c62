package node

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// compareTopic demands that a node checks all that it has not checked for some time. The query
	// is that duration, so nodes keep nothing about a command. The answer is a compareProgress.
	compareTopic = "compare"
	// replicasTopic is the same without the files.
	replicasTopic = "compare-replicas"
	comparePause  = 200 * time.Millisecond
	// compareStall is how long Compare waits without any progress.
	compareStall = 20 * timing.Commit
	// startStall is that for a node that starts. It outlasts the wait for a node that is down.
	startStall = 7 * timing.Commit
)

// compareProgress is a node's progress with the shards that it leads, and with its files.
type compareProgress struct {
	Shards        map[kv.ShardID]shardProgress `json:"shards"`
	ScrubbedBytes int64                        `json:"scrubbed_bytes"`
	Scrubbed      bool                         `json:"scrubbed"`
	Damage        string                       `json:"damage,omitempty"`
}

type shardProgress struct {
	Parts    int         `json:"parts"`
	Over     bool        `json:"over"`
	Differ   []kv.NodeID `json:"differ,omitempty"`
	Disputed []kv.NodeID `json:"disputed,omitempty"`
	Missed   []kv.NodeID `json:"missed,omitempty"`
}

// answerDemand must not wait for the workers, so it returns their answers to the demand before.
func (c *comparer) answerDemand(query []byte, withFiles bool) []byte {
	age, _ := time.ParseDuration(string(query))
	since := max(c.cfg.hooks.clock()-wire.Instant(age), 1)
	for _, t := range c.threads.get() {
		t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
			rounds := w.Comparisons().Demand(now, since)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.demanded[t] = rounds
		}})
	}
	asked := time.Now().Add(-age)
	p := compareProgress{
		Shards:        map[kv.ShardID]shardProgress{},
		Scrubbed:      !withFiles || c.engineFiles.Demand(asked) && c.otherFiles.Demand(asked),
		ScrubbedBytes: c.scrubbedBytes(), Damage: c.dataFacts().Damage,
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, rounds := range c.demanded {
		for _, r := range rounds {
			if r.Began >= since {
				p.Shards[r.Shard] = shardProgress{r.Parts, r.Over, r.Differ, r.Disputed, r.Missed}
			}
		}
	}
	data, _ := json.Marshal(p) // numbers and strings always have a JSON form
	return data
}

// Compare compares the replicas of all shards now, and has all nodes read their files. It takes as
// long as there is progress, which it reports in shards.
func (n *Node) Compare(ctx context.Context, progress func(done, all int)) (kv.Comparison, error) {
	return (&compareRun{node: n, topic: compareTopic, stall: compareStall}).do(ctx, progress)
}

// compareAtStart keeps the node unready until its replicas have caught up and were compared.
func (n *Node) compareAtStart() {
	defer n.comparer.unchecked.Store(false)
	caughtUp := poll(n.stopping, pollPause, func() bool {
		st, err := n.Status(n.stopping)
		return err == nil && st.Waiting == verdict.WaitingForComparison
	})
	if caughtUp {
		// A replica that differs is quarantined by the end, and the findings report it.
		run := compareRun{node: n, topic: replicasTopic, stall: startStall}
		_, _ = run.do(n.stopping, func(int, int) {})
	}
}

func (r *compareRun) do(ctx context.Context, progress func(done, all int)) (kv.Comparison, error) {
	r.shards, r.nodes = map[kv.ShardID]shardProgress{}, map[kv.NodeID]compareProgress{}
	n, began := r.node, time.Now()
	for moved := began; sleep(ctx, comparePause); {
		for _, a := range n.AskAll(ctx, r.topic, []byte(time.Since(began).String())) {
			var p compareProgress
			if a.Err == nil && json.Unmarshal(a.Data, &p) == nil && r.add(a.Node, p) {
				moved = time.Now()
			}
		}
		result, shardsLeft, nodesLeft := r.result()
		progress(result.Shards-shardsLeft, result.Shards)
		if shardsLeft+nodesLeft == 0 || time.Since(moved) > n.cfg.Timers.Duration(r.stall) {
			return result, nil
		}
	}
	return kv.Comparison{}, context.Cause(ctx)
}

// compareRun collects the answers for one call of Compare.
type compareRun struct {
	node   *Node
	topic  string
	stall  timing.Timeout
	shards map[kv.ShardID]shardProgress
	nodes  map[kv.NodeID]compareProgress
}

// add takes a node's answer, and reports whether it shows progress.
func (r *compareRun) add(node kv.NodeID, p compareProgress) (moved bool) {
	if last := r.nodes[node]; !last.Scrubbed {
		r.nodes[node], moved = p, p.ScrubbedBytes != last.ScrubbedBytes
	}
	for id, s := range p.Shards {
		if last := r.shards[id]; !last.Over {
			r.shards[id], moved = s, moved || s.Parts != last.Parts
		}
	}
	return moved
}

// result returns the result so far, and for how many shards and connected nodes it is not final.
func (r *compareRun) result() (c kv.Comparison, shardsLeft, nodesLeft int) {
	n, byProblem := r.node, map[string][]kv.ShardID{}
	ids := []kv.ShardID{kv.SystemShard}
	for s := range n.shards.Map().DataShards {
		ids = append(ids, s.ID)
	}
	for _, id := range ids {
		s := r.shards[id]
		if !s.Over {
			const problem = "no leader and majority have finished comparing"
			byProblem[problem], shardsLeft = append(byProblem[problem], id), shardsLeft+1
		}
		for what, nodes := range map[string][]kv.NodeID{
			" differs from the majority in":                s.Differ,
			" differs from others, without a majority, in": s.Disputed,
			" was not compared in":                         s.Missed,
		} {
			for _, node := range nodes {
				byProblem[n.NodeName(node)+what] = append(byProblem[n.NodeName(node)+what], id)
			}
		}
	}
	c = kv.Comparison{Shards: len(ids), Nodes: len(n.nodes()), Problems: []string{}}
	for _, problem := range slices.Sorted(maps.Keys(byProblem)) {
		c.Problems = append(c.Problems, problem+" "+verdict.ListShards(byProblem[problem]))
	}
	for _, node := range n.nodes() {
		switch p, name := r.nodes[node.ID], n.NodeName(node.ID); {
		case p.Damage != "":
			c.Problems = append(c.Problems, name+" has a damaged file: "+p.Damage)
		case !p.Scrubbed:
			c.Problems = append(c.Problems, name+" has not read its files")
			if n.isRunning(node.ID) {
				nodesLeft++
			}
		}
	}
	return c, shardsLeft, nodesLeft
}
