package move

import (
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// RunStartOver makes a follower start over amid an upgrade from 0.3.0, and then takes a part of its
// staged copy away. It must keep the old keys until all nodes are upgraded, and get the new ones.
func RunStartOver(seed uint64) Result { return simulate(seed, (*world).hinderStartOver) }

func (w *world) hinderStartOver() {
	w.calm = true
	source := w.found("a", 1, nil)
	w.primary = source
	source.putAll([]byte("old"))
	c := &cluster{w: w, name: "b", id: kv.ClusterID(w.Random()), source: source, halted: true}
	c.build(placement.Layout{Nodes: []kv.NodeID{1, 2, 3}, Shards: 1, Replicas: 3})
	last := pick(w.rng, c.Nodes)
	last.Install(3)
	c.halted, c.mixed = false, true
	c.startAll()
	c.readAll()

	c.cuts++
	w.sleep(time.Second)
	source.putAll([]byte("missed"))
	at := source.putAll([]byte("new"))
	source.eventually("a compaction", func(p *process) error { return errOf(p.Compact(w.ctx, at)) })
	c.cuts--
	c.awaitProblem("a follower can start over")
	c.eventually("a read of the old keys", func(p *process) error {
		resp, err := p.Range(w.ctx, kv.RangeRequest{})
		if err == nil {
			w.requireAll(resp.KVs, "old")
		}
		return err
	})

	lost := w.rng.Uint64N(2)
	c.followed = func(req *wire.Follow, resp *wire.Followed) {
		if req.Op == wire.FollowGetStaged && req.Part == lost {
			resp.Data = nil
		}
	}
	last.Install(0)
	last.Kill()
	c.startAll()
	c.awaitProblem("lacks a part")
	if w.requireAll(c.readAll(), "new"); c.saves == 0 {
		w.failf("no file has the old keys")
	}
}

// checkFeatures refuses what an earlier release could not apply, as package node does.
func (p *process) checkFeatures(req *wire.Follow) error {
	if !p.cluster.mixed {
		return nil
	}
	p.w.await(forever, p.node.Serves)
	for _, f := range replica.FeaturesOf(req) {
		if err := p.node.Worker().Replicas().Support().Check(f); err != nil {
			return err
		}
	}
	return nil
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
