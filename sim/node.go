package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// nodeState is the state of a node's process.
type nodeState uint8

const (
	down nodeState = iota
	// joining nodes have a member but no workers yet.
	joining
	up
)

// node is a node: its disk, and its process, whose memory a crash clears. boot counts
// the starts and ends of the process; events from before the last one are dropped.
type node struct {
	c     *cluster
	id    kv.NodeID
	state nodeState
	boot  int
	store
	log       *raftlog.Log
	member    *member.Member
	threads   []*thread
	hub       *hub
	shards    *placement.Source
	system    worker.SystemState
	greetings []func() // not read yet
	disk      disk
	clock     clock
	program   program
	timers    *timing.Timers
	monitor   *monitor
	faultState
	comparisonTruth
	membership
}

// store is a node's disk: the files of its log, and its engine. directory is the
// incarnation.
type store struct {
	fs        *vfs.MemFS
	engine    engine.Engine
	directory kv.Incarnation
}

// faultState has the faults of a process: when a pause ends, after how many effects it
// crashes (0 for never), and whether it is shutting down gracefully.
type faultState struct {
	pausedUntil Time
	// postponed are the events that have met a pause. resume runs those that still wait.
	postponed  []func()
	crashAfter int
	leaving    bool
	// wallOffset is how far the wall clock is ahead.
	wallOffset time.Duration
	// shedding nodes drop entries from leaders.
	shedding bool
	// A suspended process stands still until Resume, which runs the events in later.
	// With suspends it is suspended after its next pass that has effects.
	suspended, suspends bool
	later               []func()
	// died is when the process last ended, diedAppending tells that this was during a
	// write.
	died          Time
	diedAppending bool
}

// clock is a node's monotonic clock: it starts at a random time and has a rate.
type clock struct {
	start  wire.Instant
	booted Time
	rate   float64
	// From stoppedAt to resumesAt it stands still.
	stoppedAt, resumesAt Time
	// lost is an upper bound on the time that it stood still since the process started.
	lost Time
}

func (n *node) now() wire.Instant {
	ran := n.clock.ran(n.c.now) - n.clock.booted
	return n.clock.start + wire.Instant(float64(ran)*n.clock.rate)
}

// ran returns a moment minus the clock's last stop.
func (c *clock) ran(at Time) Time {
	if at >= c.resumesAt {
		return at - (c.resumesAt - c.stoppedAt)
	}
	return min(at, c.stoppedAt)
}

// stop stops the clock from now until a later moment.
func (c *clock) stop(now, until Time) {
	if now >= c.resumesAt {
		c.booted += c.resumesAt - c.stoppedAt
		c.stoppedAt = now
	}
	c.resumesAt = max(c.resumesAt, until)
	c.lost += until - now
}

// local converts a duration on the node's clock to true time.
func (n *node) local(d time.Duration) time.Duration {
	return time.Duration(float64(d) / n.clock.rate)
}

// bootTime is the clock's time at the start of a process.
func (n *node) bootTime() wire.Instant {
	if n.c.exact {
		return wire.Instant(time.Duration(n.c.now) + time.Duration(n.id)*time.Hour)
	}
	return wire.Instant(n.c.between(time.Second, 1000*time.Hour))
}

const logDir = "log"

// format gives the node an empty disk.
func (n *node) format() {
	n.fs, n.engine = vfs.NewCrashableMem(), memory.New()
	n.directory = kv.Incarnation(n.c.rng.Uint64() | 1)
}

// start starts the process from its disk.
func (n *node) start() {
	if n.gone {
		return
	}
	n.boot++
	n.state, n.program.running = joining, n.program.installed
	n.note("start", uint64(n.boot), 0)
	n.c.trace.sayf("%v starts", n.id)
	n.clock = clock{
		start:  n.bootTime(),
		booted: n.c.now, rate: 1 + n.c.cfg.Drift*(2*n.c.rng.Float64()-1),
	}
	n.timers = timing.New(n.c.drawSettings(n.id))
	var err error
	n.log, err = raftlog.Open(raftlog.Options{
		FS: n.fs, Dir: logDir, SegmentBytes: n.c.cfg.Sizes.Segment, CacheBytes: 32 << 10,
		Salt: n.c.cfg.Seed<<8 | uint64(n.id), Logger: n.c.trace.logger(n.id),
	})
	if err != nil {
		n.c.failf("%v: open the log: %v", n.id, err)
	}
	n.openEngine()
	n.disk = disk{node: n}
	n.c.probe.starts(n)
	if n.member, err = member.Open(n.memberConfig()); err == nil {
		err = n.member.Enter(onlyFounding, false)
	}
	if err != nil {
		n.c.failf("%v: open the directory: %v", n.id, err)
	}
	n.work(true)
	n.greet()
	n.startMonitor()
	if n.c.driven == nil {
		if !n.c.cfg.flushesSeldom() {
			n.flushNowAndThen()
		}
		n.truncateNowAndThen()
	}
	if n.c.cfg.plans() {
		n.maintain()
	}
	if n.c.cfg.Faults.Remap > 0 {
		n.after(n.c.between(0, 300*time.Millisecond), n.storeMap)
	}
}

// onlyFounding is the founding of all nodes. Package machines simulates how nodes get theirs.
var onlyFounding = member.Founding{Directories: []member.Directory{{}}}

func (n *node) memberConfig() member.Config {
	cfg := member.Config{
		Cluster: n.c.growth.id, Engine: n.engine, Logger: n.c.trace.logger(n.id),
		Level:     n.program.level(),
		Self:      wire.Node{ID: n.id, Name: n.id.String(), Incarnation: n.directory},
		Bootstrap: n.found,
	}
	for _, id := range slices.Concat(n.c.order, n.c.lost) {
		if id != n.id {
			cfg.Peers = append(cfg.Peers, id)
		}
	}
	for _, s := range n.c.atFirst {
		if slices.Contains(s.Nodes, n.id) && n.kept == nil {
			cfg.Groups = append(cfg.Groups, s.Nodes)
		}
	}
	return cfg
}

// found writes the initial state of a founder.
func (n *node) found(b engine.Batch) error {
	first := placement.Map{System: n.c.atFirst[0], Shards: n.c.atFirst[1:]}
	return lifecycle.Bootstrap(b, &first, n.id)
}

// work starts the workers, once the directory's role is decided.
func (n *node) work(restarted bool) {
	id := n.member.Identity()
	if n.state != joining || id.Role == wire.RoleUndecided {
		return
	}
	n.state = up
	shape, claims := n.c.cfg.Shape, &worker.Claims{}
	// No other log of the node has had this name, also after a recovery has removed the notes.
	witness := worker.NewWitness(n.log, n.id, shape.Workers, uint32(n.directory)+uint32(n.boot))
	n.threads, n.shards = nil, placement.NewSource(cmp.Or(n.kept, n.storedMap()))
	for i := range shape.Workers {
		w, err := worker.Open(worker.Config{
			Slot: worker.Slot{Index: i, Count: shape.Workers}, Node: n.id,
			Incarnation: id.ReplicaIncarnation(), Engine: n.engine, Log: n.log,
			Map: n.shards.Map(), Timing: n.c.timing(n.timers), Bounds: n.c.bounds(),
			Restarted: restarted, Claims: claims, Witness: witness, Comparing: n.c.comparing(),
			ReadMode: n.c.cfg.ReadMode, Logger: n.c.trace.logger(n.id),
			OracleWindow: n.c.cfg.Sizes.oracleWindow(), UsersUnknownAt: n.c.usersUnknownAt,
			Thresholds: worker.Thresholds{
				RoundWrites: n.c.cfg.Sizes.Round, BundleShards: n.c.cfg.Sizes.Bundle,
				TickedMax: n.c.cfg.Sizes.Ticked,
			},
		}, n.now())
		if err != nil {
			n.c.failf("%v: open worker %d: %v", n.id, i, err)
		}
		w.Replicas().SetLevel(n.program.level())
		w.Replicas().SetFounders(n.c.cfg.founders(), id.FoundingLevel())
		t := &thread{node: n, boot: n.boot, worker: w}
		n.threads = append(n.threads, t)
		if !restarted {
			w.Replicas().Campaign()
		}
		t.tick()
	}
	n.hub = newHub(n)
	n.subscribe()
	n.c.mapChanges.moved(n.shards.Map()) // it may have crashed before anybody learned it
	n.tellPeers()
	n.beginRepair(restarted)
}

// bounds are small, so that little load reaches them.
func (c *cluster) bounds() replica.Bounds {
	if c.driven != nil {
		return c.driven.options.Bounds
	}
	b := withRoomFor(c.cfg.Load.LongValue, c.cfg.Sizes.bounds())
	if c.calm && c.cfg.Load.LongValue > 0 {
		b.ClearedKeysMax = calmClearedKeysMax
	}
	return b
}

func (s Sizes) bounds() replica.Bounds {
	return replica.Bounds{
		QueueMax: 200, QueueBytesMax: 1 << 20, InFlightBytesMax: 400,
		EntryBytesMax: 256, EffectBytesMax: 64 << 10, ClearedKeysMax: 2,
		AnswerBytesMax: 1 << 20, PartKeysMax: s.Part,
		Slice:          replica.SliceBounds{BytesMax: 100 * s.Part, KeysMax: 10 * s.Part},
		LogKeepEntries: s.Tail, LogKeepBytes: 1 << 20, EventBytesMax: 2 << 10,
		Leases: replica.LeaseBounds{StatesMax: 2, KeysMax: 10_000},
		Cache: mvcc.CacheBounds{
			BytesMax: 6 << 10, RangeBytesMax: 6 << 10,
			ValueBytesMax: cmp.Or(s.Value, replica.DefaultBounds().Cache.ValueBytesMax),
		},
		Counts: rangestat.Bounds{BlockKeys: 1, ChangesMax: 20 * s.Part, GapKeys: 1},
	}
}

func (n *node) serves() bool { return n.state == up }

func (n *node) threadOf(shard kv.ShardID) *thread {
	return n.threads[int(shard)%len(n.threads)]
}

// after schedules an event that is dropped if the process ends before.
func (n *node) after(d time.Duration, do func()) {
	boot := n.boot
	n.c.after(d, func() {
		if n.boot == boot && n.state != down {
			do()
		}
	})
}

// whenRunning is after, but a paused process runs the event only when it resumes.
func (n *node) whenRunning(d time.Duration, do func()) {
	n.after(d, func() {
		if n.suspended {
			n.later = append(n.later, do)
			return
		}
		if pause := n.pausedUntil - n.c.now; pause > 0 {
			once := sync.OnceFunc(do)
			n.postponed = append(n.postponed, once)
			n.whenRunning(time.Duration(pause), once)
			return
		}
		do()
	})
}

func (n *node) note(what string, a, b uint64) { n.c.trace.note(what, uint64(n.id), a, b) }

// greet sends greetings to the peers now and then.
func (n *node) greet() {
	n.sendGreetings(n.member.Greetings())
	n.askFounders()
	every := time.Second
	if n.member.Role() == wire.RoleUndecided {
		every = 100 * time.Millisecond
	}
	n.whenRunning(n.local(every), n.greet)
}

// sendGreetings stamps them with the true time: clocks drift so much here that this would look like
// a distance.
func (n *node) sendGreetings(list []member.Greeting) {
	for _, g := range list {
		m := n.timers.Stamp(wire.Instant(n.c.now), g.To, *g.Message.Greeting)
		n.c.network.send(n, nil, g.To, m)
	}
}

// receive takes a message that arrived at the process.
func (n *node) receive(from kv.NodeID, m wire.Message) {
	if m.Greeting != nil {
		n.greetings = append(n.greetings, func() { n.receiveGreeting(from, m.Greeting) })
		n.whenRunning(0, n.readGreetings)
		return
	}
	n.checkKnowsMessage(&m)
	if n.monitor.takes(from, &m) || n.sheds(&m) {
		return
	}
	if !n.serves() {
		n.refuseEarly(from, m.Request)
		return
	}
	if m.Response != nil && watch.Owns(m.Response.ID) {
		n.hub.receive(from, m.Response)
		return
	}
	n.c.faults.triggerStepFault(n, from, &m, true)
	if !n.serves() {
		return
	}
	n.c.probe.received(n, from, &m)
	if m.Heartbeats != nil {
		for i, hears := range worker.Heard(m.Heartbeats, len(n.threads)) {
			if hears {
				n.threads[i].post(input{from: from, message: m})
			}
		}
		return
	}
	t := n.threads[0]
	if shard, ok := shardOf(&m); ok {
		t = n.threadOf(shard)
	} else if i := worker.Owner(m.Response.ID); i < len(n.threads) {
		t = n.threads[i]
	}
	t.post(input{from: from, message: m})
}

// refuseEarly answers a request as a real node does that has no workers yet. req may be nil.
func (n *node) refuseEarly(from kv.NodeID, req *wire.Request) {
	if req != nil && n.state == joining {
		refusal := &wire.Response{ID: req.ID, Code: wire.CodeNotLeader}
		n.c.network.send(n, nil, from, wire.Message{Response: refusal})
	}
}

// readGreetings handles the greetings in the order of their arrival. After a pause
// there may be several, and if they are from two directories of a node, the newer
// directory's comes last.
func (n *node) readGreetings() {
	for len(n.greetings) > 0 && n.state != down {
		read := n.greetings[0]
		n.greetings = n.greetings[1:]
		read()
	}
}

func (n *node) receiveGreeting(from kv.NodeID, g *wire.Greeting) {
	n.timers.Heard(wire.Instant(n.c.now), from, g)
	answers, err := n.member.Receive(from, g)
	if errors.Is(err, member.ErrReplaced) {
		n.c.trace.sayf("%v was replaced", n.id)
		n.crash(0)
		return
	}
	if err != nil {
		n.c.failf("%v: greeting: %v", n.id, err)
	}
	n.sendGreetings(answers)
	n.work(false)
	n.tellPeers()
}

// tellPeers passes the member's knowledge of other nodes on to the workers.
func (n *node) tellPeers() {
	for _, t := range n.threads {
		t.worker.Replicas().SetMember(n.member.Identity(), n.member.Peers())
	}
}

// knows reports whether the last greeting of a running node came from its current directory.
func (n *node) knows(other *node) bool {
	p, ok := n.member.Peers()[other.id]
	return ok && p.ReplicaIncarnation() == other.member.Identity().ReplicaIncarnation()
}

func (n *node) unreachable(peer kv.NodeID) {
	for _, t := range n.threads {
		t.post(input{unreachable: peer})
	}
	if n.hub != nil {
		n.hub.unreachable(peer)
	}
}

// flush makes the engine durable.
func (n *node) flush() {
	if err := n.engine.Flush(); err != nil {
		n.c.failf("%v: flush: %v", n.id, err)
	}
	n.note("flush", 0, 0)
}

// flushNowAndThen flushes at random times.
func (n *node) flushNowAndThen() {
	n.whenRunning(n.c.around(300*time.Millisecond), func() {
		n.flush()
		n.flushNowAndThen()
	})
}

// truncateNowAndThen truncates the log, independently of the flushes.
func (n *node) truncateNowAndThen() {
	n.whenRunning(n.c.around(200*time.Millisecond), func() {
		for _, t := range n.threads {
			t.post(input{call: func(wire.Instant) {
				if err := t.worker.Replicas().TruncateLogs(); err != nil {
					n.c.failf("%v: truncate: %v", n.id, err)
				}
			}})
		}
		n.truncateNowAndThen()
	})
}

// crash ends the process, if it may end. percent of the unsynced data survives: 100 if
// only the process was killed.
func (n *node) crash(percent int) {
	if n.state == down || !n.mayEnd() {
		return
	}
	n.note("crash", uint64(percent), 0)
	n.c.trace.sayf("%v crashes, %d%% of the unsynced survives", n.id, percent)
	n.c.probe.struck(FaultCrash)
	n.c.probe.crashes(n)
	image, err := n.image(percent)
	if err != nil {
		n.c.failf("%v: %v", n.id, err)
	}
	n.fs = image
	if e, ok := n.engine.(*memory.Engine); ok {
		n.engine = e.Crash(n.c.rng)
	}
	n.stop()
}

// image returns the log's files after a crash.
func (n *node) image(percent int) (*vfs.MemFS, error) {
	if percent == 100 || !n.c.chance(n.c.cfg.Faults.Tear) {
		return crashImage(n.fs, logDir, percent, n.c.rng)
	}
	image, where, err := tornImage(n.fs, logDir, n.c.rng)
	if where != NoRare {
		n.c.probe.struck(FaultTear)
		n.c.probe.reached(where)
		n.c.trace.sayf("%v: a write is torn, %v", n.id, where)
	}
	return image, err
}

// stop ends the process, and clears its memory.
func (n *node) stop() {
	n.state, n.boot, n.system = down, n.boot+1, worker.SystemState{}
	n.threads, n.hub, n.member, n.log, n.greetings = nil, nil, nil, nil, nil
	n.pausedUntil, n.crashAfter, n.leaving, n.shedding = 0, 0, false, false
	n.planner, n.suspended, n.suspends, n.later, n.postponed = nil, false, false, nil, nil
	if n.c.driven != nil {
		n.c.driven.stopped(n)
	}
	if n.c.cfg.Memory {
		n.format()
		n.wiped = true
	}
	n.c.endRepair(n.id)
	for _, t := range n.c.tenants {
		t.lostNode(n)
		t.lostWatchers(n)
	}
}

func (n *node) String() string { return fmt.Sprintf("%v", n.id) }
