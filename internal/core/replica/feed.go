package replica

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// eventFeed has the unanswered requests for a shard's events. Any replica serves them,
// up to its closed revision: up to there, its events are complete. Requests for recent
// events are answered from the buffer, others from the history, in parts (Work).
//
//	submit ──> waiting ──revision closed──> buffer: events, or none up to Want ──> EventBatch
//	                  └────older events──> history, a part ───────────────────────────┘
type eventFeed struct {
	noops
	*group
	closing     *Closing
	mergeTarget *MergeTarget
	members     *Members
	buffer      eventBuffer
	waiting     []*eventPoll
	// asked is the time of the last request.
	asked wire.Instant
	// seen is the closed revision when the waiting requests were last checked. fresh
	// is true if they must be checked even if it has not changed.
	seen  kv.Revision
	fresh bool
	// nextHistory is the index in waiting of the request that reads the history next.
	nextHistory int
	backoff     mvcc.SeekBackoff
}

// eventPoll is an unanswered request for events.
type eventPoll struct {
	origin Origin
	req    wire.PollEvents
	since  wire.Instant
	// iter has the poll's keys, limit and position, also while it reads the buffer.
	iter mvcc.HistoryIter
	// tooLarge is a revision to read from the history, in parts, although the buffer has it.
	tooLarge kv.Revision
}

func newEventPoll(from Origin, req *wire.PollEvents, now wire.Instant) *eventPoll {
	keys := req.Needed
	if len(keys) == 0 {
		keys = kv.RangeSet{{}}
	}
	return &eventPoll{origin: from, req: *req, since: now, iter: mvcc.HistoryIter{
		Keys: keys.Intersect(req.Keys), After: req.After, From: mvcc.Place(req.From),
		BytesMax: int(min(req.BytesMax, pollBytesMax)), Inside: req.Parts,
	}}
}

// inBuffer reports whether the buffer has all requested events.
func (p *eventPoll) inBuffer(b *eventBuffer) bool {
	return p.iter.From == (mvcc.Place{}) && p.iter.After >= p.tooLarge && b.covers(p.iter.After)
}

// response returns the answer with the events up to the poll's position.
func (p *eventPoll) response(events []wire.ShardEvent) *wire.Response {
	return &wire.Response{EventBatch: &wire.EventBatch{
		UpTo: p.iter.After, Events: events, Next: wire.EventPosition(p.iter.From), From: p.req.From,
	}}
}

const (
	pollsMax = 4096
	// pollHold is how long a request waits for events, bufferKeep how long events are
	// buffered after the last request.
	pollHold   = wire.Instant(time.Second)
	bufferKeep = wire.Instant(10 * time.Second)
	// pollBytesMax bounds an answer.
	pollBytesMax = 1 << 20
)

// submit adds a request for events. It replaces an earlier one of the same cursor.
func (f *eventFeed) submit(now wire.Instant, from Origin, req *wire.PollEvents, out *Output) {
	switch {
	case f.isIncomplete() || f.state.applied.Index == 0:
		f.answer(from, &wire.Response{Code: wire.CodeRetry}, out)
		return
	case !f.covers([]kv.Range{req.Keys}):
		f.answer(from, &wire.Response{Code: wire.CodeWrongShard}, out)
		return
	case f.members.IsOutgoing():
		f.refuse(from, out)
		return
	}
	f.waiting = slices.DeleteFunc(f.waiting, func(old *eventPoll) bool {
		return old.origin.Node == from.Node && old.req.Poller == req.Poller
	})
	if len(f.waiting) >= pollsMax {
		f.fail(from, kv.ErrTooManyRequests, out)
		return
	}
	if !f.buffer.on {
		f.buffer.start(f.state.applied.Revision, f.cfg.Bounds.EventBytesMax)
	}
	f.buffer.bytesMax = f.partOf(f.cfg.Bounds.EventBytesMax, fullBuffers)
	f.waiting = append(f.waiting, newEventPoll(from, req, now))
	f.asked, f.fresh = now, true
}

// applied adds the events of writes that are being applied. Their revision may be lower
// than one applied before. They are sent once it is closed.
func (f *eventFeed) applied(rev kv.Revision, writes []mvcc.Write, subs []uint32) {
	f.buffer.add(rev, writes, subs)
}

// load empties the buffer: the shard's state may have changed.
func (f *eventFeed) load() error {
	if f.buffer.on {
		f.buffer.start(f.state.applied.Revision, f.buffer.bytesMax)
	}
	f.fresh = true
	return nil
}

// answerWaiting answers the requests that have events now.
func (f *eventFeed) answerWaiting(now wire.Instant, out *Output) {
	if f.isIncomplete() {
		return
	}
	f.closing.closeWanted(now)
	if len(f.waiting) == 0 && len(f.closing.waiting) == 0 {
		return
	}
	f.closing.answerWaiting(out)
	if f.closed.upTo == f.seen && !f.fresh {
		return
	}
	f.seen, f.fresh = f.closed.upTo, false
	f.waiting = slices.DeleteFunc(f.waiting, func(p *eventPoll) bool {
		return f.answerFromBuffer(p, out)
	})
}

// answerFromBuffer answers a request from the buffer if there are events, and reports
// whether it did.
func (f *eventFeed) answerFromBuffer(p *eventPoll, out *Output) bool {
	if f.closed.upTo <= p.iter.After || !p.inBuffer(&f.buffer) {
		return false
	}
	var prev prevReader
	if p.req.PrevKV {
		prev = f.withPrev
	}
	it := &p.iter
	events, upTo, tooLarge := f.buffer.collect(it.After, f.closed.upTo, it.Keys, it.BytesMax, prev)
	if it.After = upTo; tooLarge {
		p.tooLarge = upTo + 1
	}
	return f.answerPoll(p, events, out)
}

// answerPoll answers a request if there are events, or if it has reached the wanted revision. It
// reports whether it did.
func (f *eventFeed) answerPoll(p *eventPoll, events []wire.ShardEvent, out *Output) bool {
	wanted := p.req.Want > p.req.After && p.iter.After >= p.req.Want
	if len(events) == 0 && !wanted {
		return false
	}
	f.answer(p.origin, p.response(events), out)
	return true
}

// hasWork reports whether work has something to do.
func (f *eventFeed) hasWork() bool {
	return !f.isIncomplete() && slices.ContainsFunc(f.waiting, f.needsHistory)
}

// work reads a part of the history for one of the requests that need it, and
// reports whether there was one.
func (f *eventFeed) work(out *Output) bool {
	if f.isIncomplete() {
		return false
	}
	for i := range f.waiting {
		at := (f.nextHistory + i) % len(f.waiting)
		p := f.waiting[at]
		if !f.needsHistory(p) {
			continue
		}
		f.nextHistory = at + 1
		if f.readHistory(p, out) {
			f.waiting = slices.Delete(f.waiting, at, at+1)
			f.nextHistory--
		}
		f.fresh = true // the buffer may have the rest now
		return true
	}
	return false
}

// needsHistory reports whether a request asks for closed revisions that the buffer lacks.
// One that resumes inside a revision waits until this replica has closed that revision.
func (f *eventFeed) needsHistory(p *eventPoll) bool {
	closed := f.closed.upTo
	return closed > p.iter.After && closed >= p.iter.From.Revision && !p.inBuffer(&f.buffer)
}

// historyOf returns the iterator of a request, set up for its next part.
func (f *eventFeed) historyOf(p *eventPoll) *mvcc.HistoryIter {
	it := &p.iter
	it.Shard, it.UpTo, it.Source, it.Backoff = f.cfg.Shard, f.closed.upTo, 0, &f.backoff
	it.EntriesMax = max(f.cfg.Bounds.PartKeysMax/cost.Seek, 2) // each may need its version
	it.ScanTo = f.reshaping.cleaned.stretchEnd(max(it.After+1, it.From.Revision))
	if f.reshaping.converting {
		it.Source, it.Unmoved = f.state.desc.Merge.With, f.mergeTarget.unmoved.history
	}
	return it
}

// readHistory reads the next part of the history for a request, and reports whether it
// was answered.
func (f *eventFeed) readHistory(p *eventPoll, out *Output) bool {
	if floor := f.state.compacted; p.iter.After+1 < floor {
		events := &wire.EventBatch{UpTo: p.iter.After, Compacted: floor}
		f.answer(p.origin, &wire.Response{EventBatch: events}, out)
		return true
	}
	var events []wire.ShardEvent
	err := f.historyOf(p).Next(f.cfg.Engine, func(e mvcc.Event) (_ int, err error) {
		event := wire.ShardEvent{Event: kv.Event{KV: e.KV, Deleted: e.Deleted}, Sub: e.Sub}
		if p.req.PrevKV {
			event.Prev, err = f.previousVersion(&event)
		}
		events = append(events, event)
		return sizeOf(&event), err
	})
	if err != nil {
		f.fail(p.origin, err, out)
		return true
	}
	return f.answerPoll(p, events, out)
}

// withPrev is a prevReader. It leaves out the versions that are compacted.
func (f *eventFeed) withPrev(c *bufferedChange, bytesMax int) []wire.ShardEvent {
	if c.rev-1 < f.state.compacted {
		return c.events
	}
	if c.withPrev != nil {
		return c.withPrev
	}
	events, bytes := slices.Clone(c.events), 0
	for i := range events {
		if bytes > bytesMax {
			return nil
		}
		var err error
		if events[i].Prev, err = f.previousVersion(&events[i]); err != nil {
			return nil // the history is read instead, which reports errors
		}
		bytes += sizeOf(&events[i])
	}
	if bytes <= 2*c.bytes { // otherwise the buffer's size would be unbounded
		c.withPrev = events
	}
	return events
}

// previousVersion returns the version that an event replaced, nil if there was none or
// it is compacted.
func (f *eventFeed) previousVersion(e *wire.ShardEvent) (*kv.KeyValue, error) {
	at := e.KV.ModRevision - 1
	if at < f.state.compacted || !e.Deleted && e.KV.Version == 1 {
		return nil, nil
	}
	view := mvcc.View{Reader: f.cfg.Engine, At: at, Current: at}
	resp, err := view.Range(kv.RangeRequest{Range: kv.PointRange(e.KV.Key)})
	if err != nil || len(resp.KVs) == 0 {
		return nil, err
	}
	return &resp.KVs[0], nil
}

// refuseOthers refuses the requests for events of keys that now belong to another
// shard.
func (f *eventFeed) refuseOthers(out *Output) {
	f.waiting = slices.DeleteFunc(f.waiting, func(p *eventPoll) bool {
		if f.takes(p.origin, []kv.Range{p.req.Keys}) {
			return false
		}
		f.answer(p.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
		return true
	})
}

// pending is true until the buffer stops after the last request. While clients wait for
// events, the shard can be idle.
func (f *eventFeed) pending() bool { return f.buffer.on && len(f.waiting) == 0 }

// tick answers the requests that have waited too long, and stops buffering events if no
// client polls. An outgoing replica refuses all, so that they go to one that gets the next events.
func (f *eventFeed) tick(now wire.Instant, out *Output) {
	if len(f.waiting) > 0 &&
		(f.members.IsOutgoing() || f.members.quarantine.on || f.members.IsAbsent()) {
		for _, p := range f.waiting {
			f.refuse(p.origin, out)
		}
		f.waiting = nil
	}
	f.waiting = slices.DeleteFunc(f.waiting, func(p *eventPoll) bool {
		if now-p.since < pollHold {
			return false
		}
		f.answer(p.origin, p.response(nil), out)
		return true
	})
	if f.buffer.on && len(f.waiting) == 0 && now-f.asked > bufferKeep {
		f.buffer.stop()
	}
}
