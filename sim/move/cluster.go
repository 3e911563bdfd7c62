package move

import (
	"context"
	"hash/crc32"
	"log/slog"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/history/drive"
	"github.com/miruvor/miruvor/sim"
)

// cluster is one side of a move.
type cluster struct {
	*sim.Cluster
	w    *world
	name string
	id   kv.ClusterID
	// tenant is the one that takes part in the move.
	tenant kv.ShardID
	// processes has the last process of each node.
	processes []*process
	// source is the cluster that --follow leads to, if any.
	source *cluster
	// etcd is set if the cluster acts as one.
	etcd *etcd
	// mode is the latest that any node has heard of.
	mode wire.ModeState
	// While cuts is above 0, it does not reach its source.
	cuts    int
	trouble trouble
	// hidden keeps clients away.
	hidden bool
	// recovers is sim.Options.Recovers. While halted, no node starts.
	recovers, halted bool
	// saves counts the calls of follow.Config.Save.
	saves int
	// configured, unless it is nil, may change the configuration of each new process.
	configured func(*process, *follow.Config)
	// started, unless it is nil, is called with each new process.
	started func(*process)
	// followed, unless it is nil, is called with each answer to a wire.Follow.
	followed func(*wire.Follow, *wire.Followed)
}

// founding differs for each cluster of a run, whatever their IDs are.
func (c *cluster) founding() kv.FoundingID {
	return kv.FoundingID(crc32.ChecksumIEEE([]byte(c.name)))
}

// found starts a new cluster.
func (w *world) found(name string, shards int, source *cluster) *cluster {
	c := &cluster{w: w, name: name, id: kv.ClusterID(w.Random()), source: source}
	layout := placement.Layout{Nodes: []kv.NodeID{1, 2, 3}, Shards: shards, Replicas: 3}
	if shards == 1 && w.oneIn(2) {
		c.tenant, layout.Nodes = kv.FirstTenant, append(layout.Nodes, 4)
	}
	for _, key := range drive.Splits(shards) {
		layout.SplitAt = append(layout.SplitAt, []byte(key))
	}
	if c.build(layout); c.tenant.IsTenant() {
		c.createTenant()
	}
	return c
}

// build creates the nodes, and starts them.
func (c *cluster) build(layout placement.Layout) {
	w, o := c.w, sim.Options{
		Layout: layout, Bounds: replica.DefaultBounds(), Watches: watch.DefaultBounds(),
		Recovers: c.recovers,
		Replied:  func(n *sim.Node, r *worker.Reply) { *c.processes[n.ID-1].replies[r.ID-1] = *r },
		Stopped:  func(n *sim.Node) { c.processes[n.ID-1].dead = true },
		Heard:    func(n *sim.Node, m worker.TenantMode) { c.processes[n.ID-1].hear(m) },
	}
	o.Bounds.LogKeepEntries = pick(w.rng, []uint64{3, 1000})
	c.Cluster, c.processes = sim.NewCluster(o), make([]*process, len(o.Layout.Nodes))
	latency := w.upTo(3 * tick).Truncate(tick)
	c.Delay = func(_, _ kv.NodeID) time.Duration { return latency }
	w.clusters = append(w.clusters, c)
	w.sayf("%s is founded with %d shards", c.name, layout.Shards)
	c.startAll()
}

// startAll starts the nodes that are down.
func (c *cluster) startAll() {
	for _, n := range c.Nodes {
		if !n.Runs() && !n.IsLost() && !c.halted {
			c.start(n)
		}
	}
}

func (c *cluster) start(n *sim.Node) {
	w, p := c.w, &process{w: c.w, cluster: c, node: n, life: new(life), tenant: c.tenant}
	cfg := follow.Config{
		Limits: kv.DefaultLimits, RequestTimeout: requestTimeout, Runtime: w.newClock(),
		Log:     slog.New(slog.NewTextHandler(w, nil)).With("node", p.String()),
		Time:    func() (time.Time, bool) { return w.Now(), true },
		Renewed: func(context.Context) []kv.LeaseID { return nil },
		Dial: func(to follow.Address) (follow.Source, error) {
			return troubled{&source{w: w, from: c}, to.Guard}, nil
		},
		Save: func(context.Context, follow.Keep) (string, error) {
			c.saves++
			return "a file", nil
		},
	}
	if c.tenant.IsTenant() {
		p.copies = make(chan struct{}, 1)
		cfg.Go, cfg.Copies = p.runLoops, p.copies
		p.store = follow.New(p, cfg)
	} else {
		if c.source != nil {
			cfg.Endpoints = c.source.address().Endpoints
		}
		cfg.Layout = func() follow.Layout { return follow.Layout{Founding: c.founding()} }
		if c.configured != nil {
			c.configured(p, &cfg)
		}
		p.store = follow.New(p, cfg)
		w.spawn(p, func() { w.failf("%v stops: %v", p, p.store.Run(w.ctx)) })
	}
	c.processes[n.ID-1] = p
	n.Start()
	w.spawn(p, p.maintain)
	if c.started != nil {
		c.started(p)
	}
}

// advance lets a tick pass, and takes note of a new mode.
func (c *cluster) advance() {
	c.Wait(tick)
	for _, p := range c.processes {
		mode, epoch := p.Mode()
		if epoch <= c.mode.Epoch {
			continue
		}
		if mode == wire.ModePrimary && c.mode.Mode.Replays() {
			c.w.primary = c
		}
		c.mode = wire.ModeState{Mode: mode, Epoch: epoch}
		c.w.sayf("%v has mode %d at epoch %d", p, mode, epoch)
		if c.w.oneIn(6) {
			c.w.strike(p)
		}
	}
}

// left returns the last process of each node that is not lost.
func (c *cluster) left() []*process {
	isLost := func(p *process) bool { return p.node.IsLost() }
	return slices.DeleteFunc(slices.Clone(c.processes), isLost)
}

func (c *cluster) anyProcess() *process { return pick(c.w.rng, c.left()) }

// try runs a step in any process.
func (c *cluster) try(step func(*process) error) error {
	p, err := c.anyProcess(), kv.ErrUncertain
	c.w.runOn(p, func() { err = step(p) })
	return err
}

// eventually repeats a step in any process until it succeeds.
func (c *cluster) eventually(what string, step func(*process) error) {
	c.w.eventually(what+" in "+c.name, func() error { return c.try(step) })
}
