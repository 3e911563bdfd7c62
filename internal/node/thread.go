package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// thread runs one worker on one goroutine.
type thread struct {
	// ended is closed when run returns, perhaps with inputs left.
	ended chan struct{}

	node   *Node
	index  int
	worker *worker.Worker
	inbox  inbox
	// prefetcher reads what the events of a pass need, while the engine's reads are slow.
	prefetcher *prefetcher
	// clock is set in each pass.
	clock roughClock
	// stopwatch belongs to the worker.
	stopwatch stopwatch.Clock
	// writesPaused and shedding are set by updateBackpressure. Only the thread's
	// goroutine uses them.
	writesPaused, shedding bool
	// batch is the buffer of send.
	batch []wire.Message
	// pressure is the worker's pace.Pressure, for other goroutines.
	pressure atomic.Uint32
	// passAt is the wire.Instant at which the last pass began, 0 before the first.
	passAt atomic.Int64

	// spare has waiters whose caller got the reply, to use them again.
	spare sync.Pool

	mu      sync.Mutex
	lastID  uint64
	waiting map[uint64]*waiter
}

// waiter waits for the reply to a request. It releases the limiter's slot. If the
// caller has given up, the thread does that.
type waiter struct {
	// request is read by the worker, when it takes the event.
	request   worker.Request
	ch        chan worker.Reply
	slot      limiterSlot
	mayWrite  bool
	abandoned bool
	// timing is as of the last tick.
	timing stopwatch.Timing
}

func newThread(n *Node, index int) *thread {
	t := &thread{
		node: n, index: index, waiting: map[uint64]*waiter{},
		prefetcher: n.newPrefetcher(), ended: make(chan struct{}),
	}
	t.inbox.ready.L = &t.inbox.mu
	t.spare.New = func() any { return &waiter{ch: make(chan worker.Reply, 1)} }
	return t
}

// run handles events until the inbox is closed. The clock is read after the inbox is
// emptied: see invariant 3 of package worker.
func (t *thread) run() {
	defer close(t.ended)
	defer t.node.recoverPanic()
	defer t.stopForOldCopy()
	var events []input
	more := false
	timer := newWakeTimer(func() { t.inbox.put(input{}) })
	defer timer.Stop()
	for {
		var ok bool
		if events, ok = t.inbox.take(events, !more); !ok {
			break
		}
		woken := t.clock.now()
		t.prefetcher.fetch(t.node.engine, func(u *mvcc.PrefetchSet) { t.addPrefetch(events, u) })
		now := t.node.cfg.hooks.clock()
		t.clock.set(now)
		t.passAt.Store(int64(now))
		t.stopwatch.BeginPass(now, time.Duration(now-woken))
		t.updateBackpressure()
		for i := range events {
			t.handle(now, &events[i])
		}
		t.stopwatch.Arrived(0)
		var eff *worker.Effects
		eff, more = t.worker.Process(now)
		took := time.Duration(t.clock.now() - now)
		t.stopwatch.EndPass(took)
		eff.AddPass(took)
		t.publishDoubt(now)
		t.publishOldCopy()
		t.carryOut(eff)
		timer.set(now, eff.WakeAt)
	}
	t.refuseAll()
}

// addPrefetch adds the versions that the worker will read for events.
func (t *thread) addPrefetch(events []input, u *mvcc.PrefetchSet) {
	for i := range events {
		e := &events[i]
		if e.request != nil {
			t.worker.AddPrefetchCall(e.request, u)
		}
		for j := range e.messages {
			t.worker.AddPrefetch(&e.messages[j], u)
		}
	}
}

func (t *thread) handle(now wire.Instant, e *input) {
	t.stopwatch.Arrived(e.at)
	switch {
	case e.ticks > 0:
		for range e.ticks {
			t.worker.Tick(now)
		}
		t.publishTimings()
	case e.request != nil:
		t.worker.Submit(now, *e.request)
	case e.run != nil:
		e.run(now, t.worker)
	}
	for i := range e.messages {
		m := &e.messages[i]
		if !t.sheds(m) && !(t.node.doubtsHistory.Load() && worker.MayMixHistories(m)) {
			t.worker.Receive(now, e.from, e.messages[i])
		}
	}
	for _, r := range e.saved {
		t.worker.Saved(now, r)
	}
}

func (t *thread) carryOut(eff *worker.Effects) {
	t.send(eff.Sends)
	t.save(eff.Saves)
	if eff.WriteLog {
		_ = t.node.writer.Submit(raftlog.Job{}) // it fails only if the node stops
	}
	for i := range eff.Streams {
		t.node.snapshots.stream(t, eff.Streams[i])
	}
	t.node.comparer.carryOut(t, eff)
	// A client that learns that an alarm is cleared may put at once.
	if eff.System != nil {
		before := t.node.systemState.update(eff.System)
		t.node.measured.observeLeader(before, eff.System)
		if before != nil && before.ModeEpoch != eff.System.ModeEpoch {
			t.node.forgetRevisions()
		}
	}
	t.node.hearReplicas(eff.TenantModes)
	if eff.Map != nil {
		t.node.shards.Offer(eff.Map)
	}
	if births := eff.Births; len(births) > 0 || eff.FlushSoon {
		t.node.threads.background.Go(func() {
			if t.node.makeDurable() {
				t.node.adopt(births)
			}
		})
	}
	for _, given := range eff.Given {
		t.node.offerCounts(given)
	}
	t.reply(eff.Replies)
	if eff.Allocated > 0 {
		t.node.measured.allocated.Raise(eff.Allocated)
		t.node.threads.observeAllocated(t, eff.Allocated)
	}
}

// mapChanged passes a newer shard map to the worker.
func (t *thread) mapChanged(m *placement.Map) {
	t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) { w.UpdateMap(now, m) }})
}

// send groups messages by node, in the order of the first for each.
func (t *thread) send(sends []replica.Send) {
	for len(sends) > 0 {
		to := sends[0].To
		batch := t.batch[:0]
		rest := sends[:0]
		for _, s := range sends {
			if s.To == to {
				batch = append(batch, s.Message)
			} else {
				rest = append(rest, s)
			}
		}
		sends = rest
		t.node.send(to, batch)
		clear(batch)
		t.batch = batch
	}
}

// save passes records to the log's writer. A snapshot must be installed before its
// record is saved, so each starts a new job.
func (t *thread) save(saves []replica.Save) {
	for len(saves) > 0 {
		t.node.ticker.noteWrite()
		n := 1
		for n < len(saves) && saves[n].Install == nil {
			n++
		}
		job := raftlog.Job{}
		saved := make([]*replica.Replica, n)
		for i, s := range saves[:n] {
			job.Records = append(job.Records, s.Record)
			saved[i] = s.Replica
		}
		if install := saves[0].Install; install != nil {
			job.Before = install.Commit
		}
		job.Done = func() { t.inbox.put(input{saved: saved}) }
		if err := t.node.writer.Submit(job); err != nil {
			return // the node is stopping, or the writer has reported its failure
		}
		saves = saves[n:]
	}
}

// reply passes replies to the goroutines that wait for them.
func (t *thread) reply(replies []worker.Reply) {
	if len(replies) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range replies {
		if w, ok := t.waiting[replies[i].ID]; ok {
			t.answer(w, &replies[i])
		}
	}
}

// answer passes a reply to the caller. t.mu is held.
func (t *thread) answer(w *waiter, r *worker.Reply) {
	delete(t.waiting, r.ID)
	if w.abandoned {
		w.slot.release(r, kv.ErrTimeout) // the caller's result
		return
	}
	w.ch <- *r
}

// refuseAll answers all waiting requests when the thread ends, or the engine has failed.
func (t *thread) refuseAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, w := range t.waiting {
		err := t.node.errStopped()
		if w.mayWrite {
			err = kv.ErrUncertain
		}
		t.answer(w, &worker.Reply{ID: id, Err: err})
	}
}

// do passes a request to the worker and waits for the reply. If the caller gives up,
// the worker still has the request and its bytes. So the request counts as running
// until the worker replies.
func (t *thread) do(
	ctx context.Context, now wire.Instant, req *worker.Request, slot *limiterSlot,
) (worker.Reply, error) {
	w := t.spare.Get().(*waiter)
	w.slot, w.mayWrite, w.timing = *slot, mayWrite(req), stopwatch.Timing{}
	t.mu.Lock()
	t.lastID++
	id := t.lastID
	t.waiting[id] = w
	t.mu.Unlock()
	w.request = *req
	w.request.ID = id
	if t.node.hasEngineFailed() || !t.inbox.putBatched(input{request: &w.request, at: now}) {
		t.refuse(id, w)
		return worker.Reply{}, t.node.errStopped()
	}
	select {
	case r := <-w.ch:
		w.slot.release(&r, r.Err)
		if r.Err == nil { // after refuseAll the inbox may still have the request
			w.request = worker.Request{}
			t.spare.Put(w)
		}
		return r, nil
	case <-ctx.Done():
		timing := t.abandon(id, w, time.Duration(t.clock.now()-now))
		if req.CountDeadline != 0 {
			t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
				w.Cancel(now, id)
			}})
		}
		return worker.Reply{Timing: timing}, context.Cause(ctx)
	}
}

// abandon notes that the caller has given up, unless the reply has come by now. It returns the
// request's timing.
func (t *thread) abandon(id uint64, w *waiter, waited time.Duration) stopwatch.Timing {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, ok := t.waiting[id]; ok {
		w.abandoned = true
		return w.timingAfter(waited)
	}
	r := <-w.ch
	w.slot.release(&r, kv.ErrTimeout)
	return r.Timing
}

// refuse ends a request that did not reach the worker.
func (t *thread) refuse(id uint64, w *waiter) {
	t.mu.Lock()
	delete(t.waiting, id)
	t.mu.Unlock()
	w.slot.release(&worker.Reply{}, kv.ErrStopped)
}

// sincePass returns the time since the last pass began. Ticks cause passes all the time.
func (t *thread) sincePass() time.Duration {
	at := wire.Instant(t.passAt.Load())
	if at == 0 {
		return 0
	}
	return time.Duration(t.node.cfg.hooks.clock() - at)
}

// isStuck reports whether a worker of the node is found stuck, and this one makes no passes.
func (t *thread) isStuck() bool {
	return t.node.Findings().Has(t.node.self.ID, health.WorkerStuck) &&
		t.sincePass() > health.StallMin
}

// inspect is call, but also gives up once the thread is stuck.
func (t *thread) inspect(ctx context.Context, f func(wire.Instant, *worker.Worker)) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watch := time.AfterFunc(health.TickInterval, func() {
		poll(ctx, health.TickInterval, t.isStuck)
		cancel()
	})
	defer watch.Stop()
	return !t.isStuck() && t.call(ctx, f)
}

// call runs f on the thread and waits for it. It reports false if f did not and will not
// run, because ctx is done, the engine has failed or the thread has ended. A thread whose
// disk hangs does not get to f.
func (t *thread) call(ctx context.Context, f func(now wire.Instant, w *worker.Worker)) bool {
	done, returned := make(chan struct{}), false
	var taken atomic.Bool // by the thread, or by the caller when it gives up
	ok := t.inbox.put(input{run: func(now wire.Instant, w *worker.Worker) {
		if taken.CompareAndSwap(false, true) {
			defer close(done) // f may panic
			f(now, w)
			returned = true
		}
	}})
	if !ok {
		return false
	}
	select {
	case <-done:
		return returned
	case <-ctx.Done():
	case <-t.ended:
	case <-t.node.engineDown:
	}
	if taken.CompareAndSwap(false, true) {
		return false
	}
	select {
	case <-done:
		return returned
	case <-t.node.stopped:
		return false
	}
}
