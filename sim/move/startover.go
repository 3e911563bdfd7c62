package move

import (
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunStartOver makes a standby start over, and takes a part of its staged copy away. It must
// notice that, save the old keys, and get the new ones.
func RunStartOver(seed uint64) Result { return simulate(seed, (*world).hinderStartOver) }

func (w *world) hinderStartOver() {
	w.calm = true
	source := w.found("a", 1, nil)
	w.primary = source
	source.putAll([]byte("old"))
	c := &cluster{w: w, name: "b", id: kv.ClusterID(w.Random()), source: source, halted: true}
	c.build(placement.Layout{Nodes: []kv.NodeID{1, 2, 3}, Shards: 1, Replicas: 3})
	c.halted = false
	c.startAll()
	c.readAll()

	c.cuts++
	w.sleep(time.Second)
	source.putAll([]byte("missed"))
	at := source.putAll([]byte("new"))
	source.eventually("a compaction", func(p *process) error { return errOf(p.Compact(w.ctx, at)) })

	lost := w.rng.Uint64N(2)
	c.followed = func(req *wire.Follow, resp *wire.Followed) {
		if req.Op == wire.FollowGetStaged && req.Part == lost {
			resp.Data = nil
		}
	}
	c.cuts--
	c.awaitProblem("lacks a part")
	if w.requireAll(c.readAll(), "new"); c.saves == 0 {
		w.failf("no file has the old keys")
	}
}

// reportsProblem reports whether the status of a node has a problem with a text.
func (c *cluster) reportsProblem(text string) bool {
	return slices.ContainsFunc(c.processes, func(p *process) bool {
		return strings.Contains(orZero(p.store.Report().Status).Problem, text)
	})
}

func (c *cluster) awaitProblem(text string) {
	if !c.w.await(recoveryMax, func() bool { return c.reportsProblem(text) }) {
		c.w.failf("no status says %q", text)
	}
}

// requireAll checks the keys of putAll.
func (w *world) requireAll(kvs []kv.KeyValue, value string) {
	differs := func(v kv.KeyValue) bool { return string(v.Value) != value }
	if len(kvs) != largeKeys || slices.ContainsFunc(kvs, differs) {
		w.failf("the follower has %v, not the %s keys", kvs, value)
	}
}
