package worker

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// roundsMax bounds the rounds of a pass, passBytesMax the bytes it applies. Heartbeats
// are sent only when a pass ends, so it must not take long.
const (
	roundsMax    = 64
	passBytesMax = cost.SliceBytes
)

// Process does one pass: it handles the inputs since the last one, and returns the
// effects. If more is true, work is left, and it should be called again soon.
func (w *Worker) Process(now wire.Instant) (eff *Effects, more bool) {
	schedule := &w.replicas.schedule
	schedule.beginPass()
	w.rpc.EndPauses(now)
	for _, shard := range [2]kv.ShardID{kv.SystemShard, w.rpc.Map().Oracle()} {
		w.replicas.touch(shard) // the control plane may give their leaders work
	}
	working := schedule.work(now, &w.out)
	for p := range w.planes {
		p.Work(now)
	}
	busy, applied := true, 0
	for round := 0; busy && round < roundsMax && applied < passBytesMax; round++ {
		w.revisions.request(now)
		w.attachLeases(now)
		for p := range w.planes {
			p.Run(now)
		}
		w.revisions.sendRequest(now)
		w.closes.send(now)
		var bytes int
		bytes, busy = w.commitReady(now)
		applied += bytes
		busy = busy || w.revisions.requestedLocally
		busy = w.deliver(now) || busy
		busy = w.sendAsks(now) || busy
		busy = w.steps[0].report(now) || busy
		busy = w.steps[1].report(now) || busy
		busy = w.calls.startBatches(now) || busy
		busy = w.calls.runReplies(now) || busy
	}
	w.learnMap(now)
	w.rpc.Resume(now)
	w.collectEffects(now)
	schedule.endPass()
	eff = w.takeEffects()
	working = working || schedule.hasLongWork()
	for p := range w.planes {
		working = working || p.HasWork()
	}
	return eff, busy || w.revisions.requestedLocally || working
}

// Abandon ends a worker after a panic. It closes the views of the jobs that no pass has returned.
func (w *Worker) Abandon() {
	for _, s := range w.out.Streams {
		_ = s.View.Close()
	}
	for _, job := range w.out.Hashes {
		_ = job.View.Close()
	}
	for _, job := range w.out.Asides {
		_ = job.View.Close()
	}
}

// pendingEffects are the effects that the next pass returns. returned are those of the last one.
type pendingEffects struct {
	Effects
	returned Effects
}

// takeEffects returns the effects of this pass. The next one gets the lists of the pass before.
func (w *Worker) takeEffects() *Effects {
	w.calls.replies = emptied(w.effects.returned.Replies)
	w.effects = pendingEffects{
		Effects: Effects{Sends: emptied(w.effects.returned.Sends)}, returned: w.effects.Effects,
	}
	return &w.effects.returned
}

// emptied returns the memory of a list, to use it again.
func emptied[T any](list []T) []T {
	clear(list)
	return list[:0]
}

// attachLeases sends the requests of leaders here to attach their shard to a lease.
func (w *Worker) attachLeases(now wire.Instant) {
	list := w.out.Attaches
	w.out.Attaches = nil
	for _, at := range list {
		calls := w.tenants.callsOf(at.Shard.Tenant())
		calls.attachLease(now, at, func(now wire.Instant, resp *wire.Response) {
			if r, ok := w.replicas.touch(at.Shard); ok {
				r.Attached(now, at, resp, &w.out)
			}
		})
	}
}

// commitReady applies the committed entries of all active replicas in one batch of the
// engine. It returns the size of the batch, and whether a replica did something.
func (w *Worker) commitReady(now wire.Instant) (bytes int, busy bool) {
	var moved []*replica.Replica
	for _, r := range w.replicas.schedule.active {
		if before := r.Written(); r.Ready(now, &w.out) {
			w.replicas.schedule.background.written += r.Written() - before
			w.replicas.wake(r)
			moved = append(moved, r)
		}
	}
	if w.out.Batch != nil {
		bytes = w.out.Batch.Size()
		if err := w.cfg.Commit(w.out.Batch); err != nil {
			panic(fmt.Sprintf("worker: commit a batch to the storage engine: %v", err))
		}
		w.out.Batch = nil
	}
	for _, r := range moved {
		r.Committed(now, &w.out)
	}
	w.passCounts()
	return bytes, len(moved) > 0
}

// passCounts passes on the counts of shards that have given their keys. A target here gets them at
// once, since it may take the keys in the next round.
func (w *Worker) passCounts() {
	for _, given := range w.out.Given {
		if w.cfg.Slot.has(given.Target) {
			w.OfferCounts(given)
		} else {
			w.effects.Given = append(w.effects.Given, given)
		}
	}
	w.out.Given = nil
}

// deliver passes answers on to this worker's own calls, and sends the others.
func (w *Worker) deliver(now wire.Instant) bool {
	answers := slices.Clone(w.out.Answers) // messages point into it
	w.out.Answers = emptied(w.out.Answers)
	for i := range answers {
		a := &answers[i]
		if a.Node == w.cfg.Node && Owner(a.Response.ID) == w.cfg.Slot.Index {
			w.rpc.Receive(now, a.Node, &a.Response)
			continue
		}
		// Not those of a single shard that numbers itself: a recovery may take them back.
		if alarms := a.Response.Alarms; alarms != nil && w.rpc.Map().Oracle() == kv.SystemShard {
			alarms.Allocated = w.control.LastAllocated()
		}
		w.effects.send(a.Node, wire.Message{Response: &a.Response})
	}
	return len(answers) > 0
}

// sendAsks sends the requests of replicas to other shards. It reports whether there
// were any.
func (w *Worker) sendAsks(now wire.Instant) bool {
	list := w.out.Asks
	w.out.Asks = nil
	for i := range list {
		w.calls.sendBestEffort(now, &list[i])
	}
	return len(list) > 0
}

// collectEffects moves the replicas' output into the effects. Heartbeats of the
// oracle's shard carry the last assigned revision to all nodes.
func (w *Worker) collectEffects(now wire.Instant) {
	oracle := w.rpc.Map().Oracle()
	for _, s := range w.out.Sends {
		m := s.Message.Raft
		if m != nil && m.Shard == oracle && m.Msg.GetType() == raftpb.MsgHeartbeat {
			m.Allocated = w.control.LastAllocated()
		}
		if m == nil || w.witnessing.lets(m) {
			w.effects.Sends = append(w.effects.Sends, s)
		}
	}
	if w.witnessing.counts.Load() {
		w.witnessing.stamp(w.effects.Sends)
	}
	w.effects.Saves = append(w.effects.Saves, w.out.Saves...)
	w.effects.Streams = append(w.effects.Streams, w.out.Streams...)
	w.effects.Births = append(w.effects.Births, w.out.Births...)
	w.effects.Hashes, w.effects.Asides = w.out.Hashes, w.out.Asides
	w.effects.FlushSoon = w.out.FlushSoon
	w.effects.Replies = w.calls.replies
	w.effects.System = w.system.update(now)
	w.effects.TenantModes = w.replicas.modes.update(w.replicas.schedule.active)
	w.effects.WakeAt = wire.Earlier(w.rpc.SoonAt(), w.out.WakeAt)
	for _, at := range [...]wire.Instant{
		w.revisions.pauseUntil, w.revisions.heldUntil, w.replicas.schedule.background.copiedUntil,
	} {
		if at > now {
			w.effects.WakeAt = wire.Earlier(w.effects.WakeAt, at)
		}
	}
	w.out.Sends, w.out.Saves = emptied(w.out.Sends), emptied(w.out.Saves)
	w.out.Streams, w.out.Births, w.out.Hashes, w.out.Asides = nil, nil, nil, nil
	w.out.FlushSoon, w.out.WakeAt = false, 0
}
