package sim

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// thread runs one worker. Inputs queue up; then it takes all of them, reads the clock,
// and makes a pass.
type thread struct {
	node *node
	// boot is the node's boot number when the thread started. The thread ends when that
	// changes.
	boot      int
	worker    *worker.Worker
	inbox     []input
	scheduled bool
	ticking   bool
	// held are the effects of a pass after which the process was stopped.
	held *worker.Effects
	seen map[kv.ShardID]seen
	// mapVersion is the version of the last shard map that the worker has learned.
	mapVersion uint64
	timer      wakeTimer
	passes     passCounter
}

// input is an input of a worker; exactly one of call, saved, lost, unreachable and
// message is set.
type input struct {
	call        func(now wire.Instant)
	saved       *replica.Replica
	lost        *wire.Message
	unreachable kv.NodeID
	from        kv.NodeID
	message     wire.Message
}

func (t *thread) post(in input) {
	t.inbox = append(t.inbox, in)
	t.wake(t.node.c.between(0, 20*time.Microsecond))
}

// lost implements sender.
func (t *thread) lost(m *wire.Message) { t.post(input{lost: m}) }

func (t *thread) wake(d time.Duration) {
	if t.scheduled || t.boot != t.node.boot {
		return
	}
	t.scheduled = true
	t.node.whenRunning(d, t.run)
}

func (t *thread) run() {
	if m := t.node.monitor; m != nil {
		defer m.stopForOldCopy()
	} else if t.node.c.cfg.Revert {
		defer t.node.stopIfReverted()
	}
	t.scheduled = false
	if held := t.held; held != nil {
		t.held = nil
		t.carryOut(held)
		t.wake(0)
		return
	}
	inputs := t.inbox
	t.inbox = nil
	now := t.node.now()
	for i := range inputs {
		t.take(now, &inputs[i])
	}
	t.pass(now)
}

func (t *thread) take(now wire.Instant, in *input) {
	switch {
	case in.call != nil:
		in.call(now)
	case in.saved != nil:
		t.worker.Saved(now, in.saved)
	case in.lost != nil:
		t.worker.Lost(now, in.lost)
	case in.unreachable != 0:
		t.worker.Unreachable(now, in.unreachable)
	default:
		t.readAhead(func(u *mvcc.PrefetchSet) { t.worker.AddPrefetch(&in.message, u) })
		t.worker.Receive(now, in.from, in.message)
	}
}

// submit hands a client's request to the worker.
func (t *thread) submit(now wire.Instant, req worker.Request) {
	t.readAhead(func(u *mvcc.PrefetchSet) { t.worker.AddPrefetchCall(&req, u) })
	t.worker.Submit(now, req)
}

// readAhead reads and caches the versions that list adds, in a quarter of the seeds. A node
// does so while its disk is slow.
func (t *thread) readAhead(list func(*mvcc.PrefetchSet)) {
	if t.node.c.cfg.Seed%4 != 0 {
		return
	}
	u := mvcc.PrefetchSet{ValueBytes: 1}
	list(&u)
	for i := range u.Seeks {
		u.Read(t.node.engine, i)
	}
	u.Keep()
}

// wakeTimer is when a thread or a hub runs next without an input.
type wakeTimer struct{ at wire.Instant }

// set calls wake at a time of a node's clock, 0 for never. If that clock stops meanwhile, the timer
// ends early, and the next pass sets it again.
func (t *wakeTimer) set(n *node, now, at wire.Instant, wake func(time.Duration)) {
	if at != 0 && at != t.at {
		n.whenRunning(n.local(time.Duration(at-now))+time.Microsecond, func() {
			if t.at == at {
				t.at = 0
				wake(0)
			}
		})
	}
	t.at = at
}

func (t *thread) pass(now wire.Instant) {
	t.node.c.observer.saveBeforeGC(t)
	eff, more := t.worker.Process(now)
	// A driven cluster does all long work at one instant, and stepsMax bounds it.
	if t.node.c.driven == nil && t.passes.spins(t.node.c.now, more, t.countRecords) {
		t.node.c.failf("a worker of %v spins: %d passes at one instant\n%s", t.node.id,
			t.passes.passes, sampleStack(func() { t.worker.Process(now) }))
	}
	t.node.c.observer.observe(t)
	t.compare(eff)
	for _, tenant := range t.node.c.tenants {
		tenant.regard(t)
		tenant.saveApplied(t)
	}
	t.timer.set(t.node, now, eff.WakeAt, t.wake)
	if t.node.c.faults.hiccup(t.node) || t.node.suspendsAfter(eff) {
		t.held = eff
		t.wake(0)
		return
	}
	t.carryOut(eff)
	if more {
		t.wake(t.node.c.partTime())
	}
}

// partTime returns how long a pass takes that leaves work to the next one. Where parts are small,
// each stands for thousands of keys, and messages arrive between them until the faults end.
func (c *cluster) partTime() time.Duration {
	if c.driven != nil || c.healed || c.cfg.Sizes.Part >= ampleSizes().Part {
		return 0
	}
	return c.between(0, 3*time.Millisecond)
}

// carryOut carries out the effects of a pass, kind by kind in any order. The node may
// crash after each.
func (t *thread) carryOut(eff *worker.Effects) {
	n := t.node
	boot := n.boot
	if eff.System != nil {
		n.setSystem(eff.System)
	}
	n.c.driven.heard(n, eff.TenantModes)
	kinds := [...]func(alive func() bool){
		func(alive func() bool) { t.save(eff, alive) },
		func(alive func() bool) { t.send(eff, alive) },
		func(alive func() bool) { t.reply(eff, alive) },
		func(alive func() bool) { t.stream(eff, alive) },
		func(alive func() bool) {
			if len(eff.Births) > 0 {
				t.births(eff.Births)
				alive()
			}
		},
	}
	alive := func() bool {
		if n.boot == boot {
			n.countEffect()
		}
		return n.boot == boot
	}
	first := n.c.pick(len(kinds))
	for i := range kinds {
		if n.boot == boot {
			kinds[(first+i)%len(kinds)](alive)
		}
	}
	if n.boot != boot {
		return
	}
	// Only a split can't go on without it. Otherwise a late flush leaves more to crashes.
	if eff.FlushSoon && (n.c.shards.PlansSplit() || n.c.cfg.flushesSeldom()) {
		n.whenRunning(n.c.between(0, 300*time.Millisecond), n.flush)
	}
	for _, given := range eff.Given {
		to := n.threadOf(given.Target)
		n.whenRunning(n.c.between(0, 20*time.Millisecond), func() { // often after the keys
			to.post(input{call: func(wire.Instant) { to.worker.OfferCounts(given) }})
		})
	}
	if eff.Allocated > 0 {
		t.spread(eff.Allocated)
	}
	n.learn(eff.Map, &t.mapVersion)
}

func (t *thread) save(eff *worker.Effects, alive func() bool) {
	for i := range eff.Saves {
		t.node.disk.submit(job{save: eff.Saves[i], thread: t})
		if !alive() {
			return
		}
	}
	if eff.WriteLog {
		t.node.disk.submit(job{})
	}
}

func (t *thread) send(eff *worker.Effects, alive func() bool) {
	for i := range eff.Sends {
		t.node.c.network.send(t.node, t, eff.Sends[i].To, eff.Sends[i].Message)
		t.node.c.faults.crashVoter(t.node, &eff.Sends[i].Message)
		t.node.c.faults.freezeCoordinator(t.node, eff.Sends[i].To, &eff.Sends[i].Message)
		t.node.c.faults.crashAtVoteRequest(t.node, &eff.Sends[i].Message)
		t.node.c.faults.triggerStepFault(t.node, eff.Sends[i].To, &eff.Sends[i].Message, false)
		if !alive() {
			return
		}
	}
}

func (t *thread) reply(eff *worker.Effects, alive func() bool) {
	for i := range eff.Replies {
		t.node.c.replied(t.node, &eff.Replies[i])
		if !alive() {
			return
		}
	}
}

func (t *thread) stream(eff *worker.Effects, alive func() bool) {
	for i := range eff.Streams {
		c := t.node.c
		s := &stream{c: c, from: t, to: c.nodes[eff.Streams[i].To], stream: eff.Streams[i]}
		if c.driven != nil {
			c.driven.begins(s)
		} else {
			s.begin()
		}
		if !alive() {
			return
		}
	}
}

// setSystem records the state of the system shard. With a new mode, revisions may go back.
func (n *node) setSystem(next *worker.SystemState) {
	if next.ModeEpoch != n.system.ModeEpoch {
		for _, t := range n.threads {
			t.post(input{call: func(wire.Instant) { t.worker.Revisions().Forget() }})
		}
	}
	n.system = *next
}

// spread passes a revision on to the node's other workers.
func (t *thread) spread(rev kv.Revision) {
	for _, other := range t.node.threads {
		if other != t {
			other.post(input{call: func(now wire.Instant) {
				other.worker.Revisions().ObserveAllocated(now, rev)
			}})
		}
	}
}

// tickEvery is the time between two ticks of a node with the default settings.
const tickEvery = 50 * time.Millisecond

func (t *thread) tick() {
	if !t.ticking {
		t.ticking = true
		t.post(input{call: func(now wire.Instant) {
			t.ticking = false
			t.worker.Tick(now)
		}})
	}
	t.node.after(t.node.local(t.node.timers.Settings().Tick()), t.tick)
}
