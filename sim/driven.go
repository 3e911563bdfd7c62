package sim

import (
	"cmp"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// Options configures a Cluster.
type Options struct {
	// Layout has the nodes, which are numbered from 1, and the shards.
	Layout    placement.Layout
	Bounds    replica.Bounds
	Watches   watch.Bounds
	ReadMode  replica.ReadMode
	Comparing replica.Comparing
	// Timers has the settings of the nodes without the defaults.
	Timers map[kv.NodeID]timing.Settings
	// Mutant is a deliberate bug.
	Mutant mutant.Mutant
	// Pebble uses the storage engine of real nodes.
	Pebble bool
	// Health makes the nodes probe each other, and act on their findings.
	Health bool
	// Recovers prepares for Cluster.Recover: nodes store their maps, and move replicas.
	Recovers bool
	// UsersUnknownAt is that of all workers.
	UsersUnknownAt func(now wire.Instant) wire.Instant
	// Replied is called with each reply of a worker, Stopped when a process has ended.
	Replied func(n *Node, r *worker.Reply)
	Stopped func(n *Node)
	// Heard, unless it is nil, is called with each of worker.Effects.TenantModes.
	Heard func(n *Node, m worker.TenantMode)
}

// Cluster is a simulated cluster that a test drives step by step. Nothing in it is
// random: time passes when the test calls Wait, messages arrive at once, and only the
// test causes faults.
//
// The core's invariants are checked all the time. The call that finds one broken
// panics; Guard returns that as an error.
type Cluster struct {
	Network
	Nodes []*Node
	// Snapshots are the snapshots in transit. HoldSnapshots keeps them there.
	Snapshots     []*Snapshot
	HoldSnapshots bool
	c             *cluster
	options       Options
	// views are the snapshots whose frozen state is still open.
	views []*stream
}

// NewCluster makes a cluster. None of its nodes runs.
func NewCluster(o Options) *Cluster {
	c := newCluster(Config{
		Shape:    Shape{Nodes: len(o.Layout.Nodes), Workers: 1, Shards: o.Layout.Shards},
		ReadMode: o.ReadMode, Mutant: o.Mutant, Sizes: Sizes{Segment: ampleSizes().Segment},
		Net: Net{Ordered: true},
	})
	if o.Recovers {
		c.cfg.Recover, c.cfg.Shape.Replicas = true, o.Layout.Replicas
		c.repairs = map[kv.NodeID]*leaseRepair{}
	}
	c.exact = true
	d := &Cluster{c: c, options: o}
	c.driven = d
	c.order = o.Layout.Nodes
	m, err := o.Layout.Build()
	if err != nil {
		c.failf("layout: %v", err)
	}
	c.shards, c.founding = m, m
	c.atFirst = c.allShards()
	for _, id := range c.order {
		n := &node{c: c, id: id}
		n.format()
		c.nodes[id] = n
		d.Nodes = append(d.Nodes, &Node{n: n, ID: id, driven: d})
	}
	return d
}

// Guard calls f, and returns its panic as an error.
func Guard(f func()) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = p.error
		default:
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	f()
	return nil
}

// Failf panics with a message, which Guard returns as an error.
func (d *Cluster) Failf(format string, args ...any) { d.c.failf(format, args...) }

// Close ends all processes.
func (d *Cluster) Close() {
	for _, n := range d.Nodes {
		n.n.stop()
	}
}

// Node returns a node.
func (d *Cluster) Node(id kv.NodeID) *Node { return d.Nodes[id-1] }

// Shards returns the system shard and the others, as they were at first.
func (d *Cluster) Shards() []placement.Shard { return d.c.allShards() }

// Leader returns the node that leads a shard and serves, nil if there is none. For a
// moment there may be two: then it returns the one with the higher term.
func (d *Cluster) Leader(shard kv.ShardID) *Node {
	var best *Node
	for _, n := range d.Nodes {
		r := n.Replica(shard)
		if r == nil || n.n.suspended || !r.Leading() {
			continue
		}
		if best == nil || r.Term() > best.Replica(shard).Term() {
			best = n
		}
	}
	return best
}

// Now returns the time since the cluster was made.
func (d *Cluster) Now() time.Duration { return time.Duration(d.c.now) }

// Wait lets time pass.
func (d *Cluster) Wait(t time.Duration) {
	end := d.c.now + Time(t)
	for d.Settle(); len(d.c.queue) > 0 && d.c.queue[0].at <= end; d.Settle() {
		d.c.now = d.c.queue[0].at
	}
	d.c.now = end
}

// Until waits for a condition, and fails after limit.
func (d *Cluster) Until(what string, limit time.Duration, done func() bool) {
	d.Settle()
	for end := d.c.now + Time(limit); !done(); {
		if d.c.now >= end {
			d.c.failf("waited %v in vain for %s: %s", limit, what, d.c.status())
		}
		d.Wait(tickEvery)
	}
}

// roundsMax bounds the rounds at one moment of virtual time.
const roundsMax = 5_000

// Settle repeats Round until nothing is left to do at this moment.
func (d *Cluster) Settle() {
	for range roundsMax {
		if !d.Round() {
			return
		}
	}
	d.c.failf("the cluster does not come to rest")
}

// Round delivers the messages in transit, runs all workers, and lets each disk do one
// step. It reports whether anything happened.
func (d *Cluster) Round() bool {
	busy := d.deliver()
	busy = d.work() || busy
	if !d.HoldSnapshots && len(d.Snapshots) > 0 {
		for _, s := range d.Snapshots {
			s.s.begin()
		}
		d.Snapshots, busy = nil, true
	}
	return busy
}

// Work runs all workers and disks until they have nothing left to do at this moment,
// without delivering messages.
func (d *Cluster) Work() {
	for d.work() {
		continue
	}
}

// work runs all workers, and lets each disk do one step.
func (d *Cluster) work() (busy bool) {
	for d.c.runDue() {
		busy = true
	}
	for _, n := range d.Nodes {
		busy = n.n.disk.step() || busy
	}
	return busy
}

// Healthy reports whether all nodes serve, and all replicas vote and have applied the
// same entries.
func (d *Cluster) Healthy() bool { return len(d.Messages) == 0 && d.c.settled() }

// CompareReplicas waits until all replicas are up to date and swept, and fails unless
// each shard is then byte for byte the same on all its nodes, and consistent.
func (d *Cluster) CompareReplicas() {
	for _, s := range d.c.shards.Tenants {
		if d.c.tenant(s.ID) == nil {
			d.c.newTenant(&Load{}, History{Tenant: s.ID})
		}
	}
	d.Until("equal replicas", time.Minute, func() bool {
		return d.Healthy() && d.c.finalChecks.swept()
	})
	for _, s := range d.c.allShards() {
		t := d.c.tenant(s.ID.Tenant())
		if err := cmp.Or(d.c.finalChecks.sameReplicas(s), t.collect(s), t.checkSize()); err != nil {
			d.c.failf("%w", err)
		}
	}
}

// Snapshot is a snapshot of a shard on its way to a node.
type Snapshot struct{ s *stream }

// Header returns what the snapshot begins with.
func (s *Snapshot) Header() *wire.SnapshotHeader { return &s.s.stream.Header }

// Deliver starts the transfer of a snapshot to its receiver, which takes a few steps.
func (d *Cluster) Deliver(s *Snapshot) {
	for i, other := range d.Snapshots {
		if other == s {
			d.Snapshots = append(d.Snapshots[:i:i], d.Snapshots[i+1:]...)
			s.s.begin()
			return
		}
	}
}

// AwaitSnapshot waits until a snapshot is in transit. HoldSnapshots must be set.
func (d *Cluster) AwaitSnapshot() {
	d.Until("a snapshot to be sent", 10*time.Second, func() bool { return len(d.Snapshots) > 0 })
}

// heard passes on what a worker reports of its tenants. d may be nil.
func (d *Cluster) heard(n *node, modes []worker.TenantMode) {
	for i := 0; d != nil && d.options.Heard != nil && i < len(modes); i++ {
		d.options.Heard(d.Node(n.id), modes[i])
	}
}

// begins adds a snapshot that a thread sends.
func (d *Cluster) begins(s *stream) {
	d.Snapshots = append(d.Snapshots, &Snapshot{s})
	d.views = append(d.views, s)
}

// stopped ends the snapshots that a stopped process was sending.
func (d *Cluster) stopped(n *node) {
	views := d.views
	d.views = nil
	for _, s := range views {
		if s.from.node == n {
			s.closeView()
		} else if !s.closed {
			d.views = append(d.views, s)
		}
	}
	snapshots := d.Snapshots
	d.Snapshots = nil
	for _, s := range snapshots {
		if s.s.from.node != n {
			d.Snapshots = append(d.Snapshots, s)
		}
	}
	if d.options.Stopped != nil {
		d.options.Stopped(d.Node(n.id))
	}
	n.closeEngine()
}

func (c *cluster) usersUnknownAt(now wire.Instant) wire.Instant {
	if c.driven == nil || c.driven.options.UsersUnknownAt == nil {
		return 0
	}
	return c.driven.options.UsersUnknownAt(now)
}
