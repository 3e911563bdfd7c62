package sim

import (
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/testing/mutant"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// cluster is a whole run: nodes, network, clients and faults.
type cluster struct {
	*scheduler
	cfg   Config
	nodes map[kv.NodeID]*node
	order []kv.NodeID
	layout
	network network
	clientState
	// calm tells that this run has no faults, healed that they have ended.
	calm, healed bool
	// slowUntil is when healing ended the slow messages, 0 if there were none.
	slowUntil Time
	termState
	parts
	probe *probe
}

// layout is how the keys are spread over shards: shards is the current map, founding
// the nodes' first map, every the result of allShards, and atFirst the shards that
// founders write.
type layout struct {
	shards, founding placement.Map
	every, atFirst   []placement.Shard
	// proposed are the maps that were requested to add or remove a tenant.
	proposed []*placement.Map
	growth
}

// termState has the leaders: terms maps each shard and term to its leader, and leaders
// is the size of terms when the clients began.
type termState struct {
	terms   map[termOf]kv.NodeID
	leaders int
	// learners are the replicas that were learners, with the applied index at that
	// time.
	learners map[learnerOf]uint64
	// groups has the newest members of each shard, as a leader knew them.
	groups map[kv.ShardID]placement.Descriptor
}

// clientState has the users of the cluster.
type clientState struct {
	// tenants are all that the map has had. The first is root, the default tenant.
	tenants []*tenant
	root    *tenant
	// waiting has the pending operations.
	waiting map[uint64]*Op
	// lastDeadline is the last deadline of any request. A paused node counts it from
	// its late start.
	lastDeadline Time
	// repairs are the running repairs of leases. repaired tells that one has ended since the last
	// recovery.
	repairs  map[kv.NodeID]*leaseRepair
	repaired bool
	// refusals counts the nodes that have stopped after a revert.
	refusals int
	// driven is the cluster as a test drives it, nil in a random run.
	driven *Cluster
}

// Report is the result of a run.
type Report struct {
	Config Config
	Trace  *Trace
	// History is that of the default tenant, and Tenants has the others.
	History History
	Tenants []*History
	Coverage
	// Ended is the end of the run, in virtual time.
	Ended Time
	// Statuses counts the status requests.
	Statuses int
	// Splits counts the splits.
	Splits int
	// Instances counts the faults of each kind.
	Instances []int
	// Recoveries has the way of each recovery.
	Recoveries []Way
	// Err is the objection of a checker, or of the core itself.
	Err error
}

// failure is a panic of the simulator itself: an objection to the core.
type failure struct{ error }

// failf ends the run.
func (c *cluster) failf(format string, args ...any) {
	panic(failure{fmt.Errorf(format, args...)})
}

// Run simulates one cluster, from its first start to its last check. Raft
// draws its election timeouts from crypto/rand, which the caller seeds.
func Run(cfg Config) *Report {
	if cfg.Revert {
		cfg = cfg.forRevert()
	} else if cfg.Recover {
		cfg.Distance = Distance{}
		cfg = cfg.forRecovery()
	}
	c := newCluster(cfg)
	r := &Report{Config: cfg, Trace: c.trace}
	run := c.run
	if cfg.Revert {
		run = (&revertRun{recoveryRun: recoveryRun{cluster: c, report: r}}).run
	} else if cfg.Recover {
		run = (&recoveryRun{cluster: c, report: r}).run
	}
	// Nothing can interrupt an event, so the process ends.
	defer c.watchdog.start(eventTimeMax, func(err error) {
		panic(fmt.Sprintf("seed %d: %v", cfg.Seed, err))
	})()
	r.Err = c.guard(run)
	for id := range c.repairs {
		c.endRepair(id)
	}
	c.probe.lookBack()
	r.Ended, r.Statuses = c.now, c.root.saved.statuses
	r.Splits = len(c.shards.Shards) + len(c.shards.System.Merged) - cfg.Shape.Shards
	r.History, r.Coverage, r.Instances = c.root.history, c.probe.Coverage, c.faults.instances
	for _, t := range c.tenants[1:] {
		r.Tenants = append(r.Tenants, &t.history)
	}
	return r
}

func newCluster(cfg Config) *cluster {
	mutant.Set(cfg.Mutant)
	trace := newTrace(cfg.Trace, cfg.Brief)
	c := &cluster{
		scheduler: newWorld(cfg.Seed+cfg.Salt<<32, trace), cfg: cfg, nodes: map[kv.NodeID]*node{},
		clientState: clientState{waiting: map[uint64]*Op{}, repairs: map[kv.NodeID]*leaseRepair{}},
		termState: termState{
			terms: map[termOf]kv.NodeID{}, learners: map[learnerOf]uint64{},
			groups: map[kv.ShardID]placement.Descriptor{},
		},
	}
	c.growth.id, c.probe = firstCluster, newProbe(c)
	c.stepsMax = int(cfg.stretch(stepsMax))
	c.calm = cfg.Calm() && !cfg.Recover
	h := History{Drift: cfg.Drift, Replays: cfg.Net.Replay > 0, Distance: cfg.Distance}
	harsh := cfg.Faults
	harsh.Handover = 0
	h.Gentle = harsh.none() && cfg.Distance == Distance{}
	h.Repeats = cfg.Net.Duplicate+cfg.Net.Replay > 0
	c.root = c.newTenant(&c.cfg.Load, h)
	trace.now = func() Time { return c.now }
	c.parts = newParts(c)
	c.network = network{
		c: c, cut: map[link]bool{}, last: map[link]Time{},
		slowUntil: map[link]Time{}, apart: map[kv.ShardID]kv.NodeID{},
	}
	return c
}

// guard turns a panic into an error.
func (c *cluster) guard(run func() error) (err error) {
	defer func() {
		switch p := recover().(type) {
		case nil:
		case failure:
			err = p.error
		default:
			err = fmt.Errorf("panic: %v", p)
			c.trace.sayf("%s", debug.Stack())
		}
	}()
	return run()
}

func (c *cluster) run() error {
	c.begin()
	c.faults.scheduleFaults()
	c.runFor(max(c.cfg.Load.Length, c.cfg.stretch(c.cfg.Load.Length/2)))
	c.faults.heal()
	c.finalChecks.checkLocks()
	c.mapChanges.endTenantChanges()
	if c.settle(); c.cfg.Distance != (Distance{}) {
		c.root.checkSessions()
		c.settle()
	}
	if err := c.finalChecks.check(); err != nil {
		return err
	}
	return c.finalChecks.checkRepair()
}

// settle waits for the last effects of the load and the faults.
func (c *cluster) settle() {
	c.runUntil("the last answers", 20*time.Second, c.idle)
	c.runUntil("a healthy cluster", 60*time.Second, c.settled)
	for _, t := range c.liveTenants() {
		c.runUntil("the end of all leases", time.Minute, t.leaseless)
	}
	if stalled := c.root.history.Healed - c.now; stalled > 0 { // a disk's step has yet to end
		c.runFor(time.Duration(stalled))
	}
}

// begin builds the cluster, and starts the clients once it has leaders.
func (c *cluster) begin() {
	c.build()
	for _, id := range c.order {
		n := c.nodes[id]
		c.after(c.between(0, 50*time.Millisecond), n.start)
	}
	c.runUntil("the first leaders", 20*time.Second, c.ready)
	c.root.beginLoad()
	c.leaders = len(c.terms)
	c.mapChanges.changeTenants()
}

func (c *cluster) build() {
	shape := c.cfg.Shape
	for i := range shape.Nodes {
		c.order = append(c.order, kv.NodeID(i+1))
	}
	c.root.keys = newKeys(c.cfg.Load.Keys, shape.Shards, c.cfg.Load.tasks() == 0)
	layout := placement.Layout{
		Nodes: c.order, Shards: shape.Shards, SplitAt: c.root.keys.splits, Replicas: shape.Replicas,
	}
	var err error
	if c.shards, err = layout.Build(); err != nil {
		c.failf("layout: %v", err)
	}
	if !c.cfg.Upgrade && c.cfg.Seed%2 == 0 { // so that clients may append to records
		c.shards.System.Format = feature.FormatAppends
	}
	if c.founding = c.shards; c.cfg.Faults.Remap > 0 {
		c.founding = c.mapChanges.shiftedMap(c.shards.Version())
		c.shards = withEpochs(c.shards, c.founding.Shards, c.shards.Version()+1)
	}
	c.atFirst = c.allShards()
	for _, id := range c.order {
		n := &node{c: c, id: id, program: program{installed: c.cfg.foundingRelease()}}
		n.format()
		c.nodes[id] = n
	}
	c.root.addClients()
}

// requestTimeout is how long a request may wait at a replica.
const requestTimeout = 2 * time.Second

// timing is a real node's timing with shorter timeouts.
func (c *cluster) timing(timers *timing.Timers) replica.Timing {
	t := replica.DefaultTiming()
	if t.Timers = timers; c.driven != nil {
		return t
	}
	t.RequestTimeout, t.KeepOutcomes = c.cfg.stretch(requestTimeout), c.cfg.stretch(t.KeepOutcomes)
	if keep := c.cfg.Sizes.Keep; keep > 0 {
		t.KeepOutcomes = keep
	}
	if idle := c.cfg.Sizes.Idle; idle > 0 {
		t.IdleAfter = idle
	}
	return t
}

// allShards are the system shard and the others.
func (c *cluster) allShards() []placement.Shard {
	if c.every == nil {
		c.every = slices.Concat([]placement.Shard{c.shards.System}, c.shards.Shards,
			c.shards.Tenants)
	}
	return c.every
}

func (c *cluster) runFor(d time.Duration) {
	end := c.now + Time(d)
	for len(c.queue) > 0 && c.queue[0].at <= end {
		c.step()
	}
	c.now = end
}

// runUntil goes on until a condition holds, and fails if that takes too long.
func (c *cluster) runUntil(what string, limit time.Duration, done func() bool) {
	limit = c.cfg.stretch(limit)
	for end := c.now + Time(limit); !done(); {
		if c.now >= end {
			c.failf("waited %v in vain for %s: %s", limit, what, c.status())
		}
		c.runFor(c.cfg.stretch(20 * time.Millisecond))
	}
}

// ready reports whether every shard has a leader that serves.
func (c *cluster) ready() bool {
	for _, s := range c.allShards() {
		if c.leader(s.ID) == nil {
			return false
		}
	}
	return true
}

// leader is the replica that serves as the shard's leader, nil if there is none. For a
// moment there may be two: then it is the one with the higher term.
func (c *cluster) leader(shard kv.ShardID) *replica.Replica {
	var best *replica.Replica
	for _, r := range c.replicas(shard) {
		if r.Leading() && (best == nil || r.Term() > best.Term()) {
			best = r
		}
	}
	return best
}

// replicas are a shard's running replicas, by node.
func (c *cluster) replicas(shard kv.ShardID) []*replica.Replica {
	var list []*replica.Replica
	for _, id := range c.order {
		n := c.nodes[id]
		if !n.serves() {
			continue
		}
		if r := n.threadOf(shard).worker.Replica(shard); r != nil {
			list = append(list, r)
		}
	}
	return list
}

// idle reports whether no operation is pending.
func (c *cluster) idle() bool { return len(c.waiting) == 0 }

// settled reports whether all nodes run, and every shard has all its replicas, as
// voters with the same applied index.
func (c *cluster) settled() bool {
	if c.cfg.plans() && !c.resting || c.procedures > 0 {
		return false
	}
	for _, id := range c.order {
		if n := c.nodes[id]; !n.serves() || n.leaving {
			return false
		}
	}
	for _, s := range c.allShards() {
		leader := c.leader(s.ID)
		if leader == nil || leader.Descriptor().Voters() != len(s.Nodes) {
			return false
		}
		list := c.replicas(s.ID)
		if len(list) != len(s.Nodes) || !c.mapChanges.isPlaced(leader.Descriptor(), s) {
			return false
		}
		for _, r := range list {
			if r.Applied() != leader.Applied() {
				return false
			}
		}
	}
	return true
}

// status describes the replicas, for a failure's text.
func (c *cluster) status() string {
	var text strings.Builder
	for _, id := range c.order {
		n := c.nodes[id]
		text.WriteString(fmt.Sprintf("\n%v state %d", id, n.state))
		if n.state == joining {
			text.WriteString(fmt.Sprintf(" waits for %v", n.member.Waiting()))
		}
		for _, t := range n.threads {
			for _, s := range t.worker.Replicas().Status() {
				text.WriteString(fmt.Sprintf("\n  %v term %d leader %v commit %d applied %d %v",
					s.ID, s.Term, s.Leader, s.Commit, s.Applied, s.Replicas))
			}
		}
	}
	ids := make([]uint64, 0, len(c.waiting))
	for id := range c.waiting {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return fmt.Sprintf("%s\nwaiting: %v\nmap: %v", text.String(), ids, c.shards)
}
