package replica

import (
	"math/bits"
	"slices"
	"time"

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
	// tells that there is a new request.
	seen  kv.Revision
	fresh bool
	// nextHistory is the index in waiting of the request that reads the history next.
	nextHistory int
	// narrowFails counts the recent parts that were too costly to narrow, and narrowSkips is how
	// many more are read without a try.
	narrowFails, narrowSkips int
}

// eventPoll is an unanswered request for events.
type eventPoll struct {
	origin Origin
	req    wire.PollEvents
	// keys are those whose events it gets.
	keys  kv.RangeSet
	since wire.Instant
	// after is the revision up to which there were no events. from is the position in
	// the next revision to continue at, zero for its beginning.
	after kv.Revision
	from  wire.EventPosition
	// tooLarge is a revision to read from the history, in parts, although the buffer has it.
	tooLarge kv.Revision
	// parts counts the parts of the history that had no events for it.
	parts int
}

func newEventPoll(from Origin, req *wire.PollEvents, now wire.Instant) *eventPoll {
	keys := kv.RangeSet{req.Keys}
	if len(req.Needed) > 0 {
		keys = req.Needed.Intersect(req.Keys)
	}
	return &eventPoll{
		origin: from, req: *req, keys: keys, since: now, after: req.After, from: req.From,
	}
}

// inBuffer reports whether the buffer has all requested events.
func (fd *eventPoll) inBuffer(g *eventBuffer) bool {
	return fd.from == (wire.EventPosition{}) && fd.after >= fd.tooLarge && g.covers(fd.after)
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
	case f.role.installing > 0 || f.state.applied.Index == 0:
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
	if f.role.installing > 0 {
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
	f.waiting = slices.DeleteFunc(f.waiting, func(fd *eventPoll) bool {
		return f.answerFromBuffer(fd, out)
	})
}

// answerFromBuffer answers a request from the buffer if there are events, and reports
// whether it did.
func (f *eventFeed) answerFromBuffer(fd *eventPoll, out *Output) bool {
	g, closed := &f.buffer, f.closed.upTo
	switch {
	case closed <= fd.after:
		return false
	case !fd.inBuffer(g):
		return false // Work reads the history
	}
	var prev prevReader
	if fd.req.PrevKV {
		prev = f.withPrev
	}
	events, upTo, tooLarge := g.collect(fd.after, closed, fd.keys, fd.bytesMax(), prev)
	if tooLarge {
		fd.tooLarge = upTo + 1
	}
	return f.answerPoll(fd, events, upTo, wire.EventPosition{}, out)
}

func (fd *eventPoll) bytesMax() int { return int(min(fd.req.BytesMax, pollBytesMax)) }

// answerPoll records that the request has all events up to upTo, and before next if
// that is not zero. It answers if there are any, or if the wanted revision is reached.
func (f *eventFeed) answerPoll(
	fd *eventPoll, events []wire.ShardEvent, upTo kv.Revision, next wire.EventPosition, out *Output,
) bool {
	fd.after, fd.from = upTo, next
	wanted := fd.req.Want > fd.req.After && upTo >= fd.req.Want
	if len(events) == 0 && !wanted {
		return false
	}
	f.answer(fd.origin, &wire.Response{EventBatch: &wire.EventBatch{
		UpTo: upTo, Events: events, Next: next, From: fd.req.From,
	}}, out)
	return true
}

// hasWork reports whether work has something to do.
func (f *eventFeed) hasWork() bool {
	return f.role.installing == 0 && slices.ContainsFunc(f.waiting, f.needsHistory)
}

// work reads a part of the history for one of the requests that need it, and
// reports whether there was one.
func (f *eventFeed) work(out *Output) bool {
	if f.role.installing != 0 {
		return false
	}
	for i := range f.waiting {
		at := (f.nextHistory + i) % len(f.waiting)
		fd := f.waiting[at]
		if !f.needsHistory(fd) {
			continue
		}
		f.nextHistory = at + 1
		if f.readHistory(fd, out) {
			f.waiting = slices.Delete(f.waiting, at, at+1)
			f.nextHistory--
		}
		f.fresh = true // the buffer may have the rest now
		return true
	}
	return false
}

// needsHistory reports whether a request asks for closed revisions that the buffer lacks.
// One that goes on inside a revision waits for that: reading up to an earlier one would lose
// its position.
func (f *eventFeed) needsHistory(fd *eventPoll) bool {
	closed := f.closed.upTo
	return closed > fd.after && closed >= fd.from.Revision && !fd.inBuffer(&f.buffer)
}

// historyOf returns the next part of the history for a request.
func (f *eventFeed) historyOf(fd *eventPoll) mvcc.HistoryRange {
	part := mvcc.HistoryRange{
		After: fd.after, UpTo: f.closed.upTo, Keys: fd.req.Keys, Needed: fd.req.Needed,
		EntriesMax: f.pollEntries(), BytesMax: fd.bytesMax(),
		Inside: fd.req.Parts, From: mvcc.Place(fd.from),
	}
	if f.reshaping.converting {
		part.Giver, part.Unmoved = f.state.desc.Merge.With, f.mergeTarget.unmoved.history
	}
	return part
}

// readHistory reads the next part of the history for a request, and reports whether it
// was answered.
func (f *eventFeed) readHistory(fd *eventPoll, out *Output) bool {
	if floor := f.state.compacted; fd.after+1 < floor {
		events := &wire.EventBatch{UpTo: fd.after, Compacted: floor}
		f.answer(fd.origin, &wire.Response{EventBatch: events}, out)
		return true
	}
	list, upTo, next, err := f.readPart(f.historyOf(fd))
	if err == nil && len(list) == 0 {
		var skipped kv.Revision
		if skipped, err = f.skipHistory(fd, upTo); skipped >= max(upTo, next.Revision) {
			upTo, next = skipped, mvcc.Place{}
		}
	}
	if err != nil {
		f.fail(fd.origin, err, out)
		return true
	}
	events, upTo, cut, err := f.limitBytes(fd, list, upTo)
	if err != nil {
		f.fail(fd.origin, err, out)
		return true
	}
	if len(events) < len(list) {
		next = cut
	}
	return f.answerPoll(fd, events, upTo, wire.EventPosition(next), out)
}

// A part of the history is sparse if at most one in sparsePart of its entries is an event for the
// request. The versions of its keys are then worth a look of at least narrowStepsMin steps.
const (
	sparsePart     = 16
	narrowStepsMin = 32
	// narrowSkipsMax bounds the parts that are read without that look, after looks in vain.
	narrowSkipsMax = 15
)

// readPart is mvcc.ReadHistory. If the part is sparse, it reads on only at the revisions that the
// versions of the keys tell, unless that would take longer than another part.
func (f *eventFeed) readPart(
	part mvcc.HistoryRange,
) (list []mvcc.Event, upTo kv.Revision, next mvcc.Place, err error) {
	e, shard := f.cfg.Engine, f.cfg.Shard
	list, upTo, next, err = mvcc.ReadHistory(e, shard, f.reshaping.cleaned.shorten(part))
	if err != nil || upTo == part.UpTo || len(part.Needed) > 0 || !isSparse(list, &part) {
		return list, upTo, next, err
	}
	if f.narrowSkips > 0 {
		f.narrowSkips--
		return list, upTo, next, nil
	}
	steps := max(part.EntriesMax, narrowStepsMin)
	if ok, err := part.Narrow(e, steps, steps/4); !ok { // each revision costs a seek
		f.narrowFails = min(f.narrowFails+1, narrowSkipsMax)
		f.narrowSkips = f.narrowFails
		return list, upTo, next, err
	}
	f.narrowFails = 0
	return mvcc.ReadHistory(e, shard, part)
}

// isSparse reports whether a part had events, but few and short ones.
func isSparse(list []mvcc.Event, part *mvcc.HistoryRange) bool {
	if len(list) == 0 || len(list) > max(part.EntriesMax/sparsePart, 1) {
		return false
	}
	bytes := 0
	for i := range list {
		bytes += len(list[i].KV.Key) + len(list[i].KV.Value)
	}
	return bytes < part.BytesMax/2
}

const (
	// skipPartsMax is the last part after which a request tries to skip the history.
	skipPartsMax = 8
	// A look at rangesAPart ranges costs about as much as a part.
	rangesAPart = 16
)

// skipHistory returns a revision up to which a request has no events, if it has none up to
// upTo. Most watches have few keys, whose versions tell that sooner than the history of all.
// It looks at no more keys than entries were read in vain, after 1, 2, 4 and 8 parts. With many
// ranges, several parts count as one.
func (f *eventFeed) skipHistory(fd *eventPoll, upTo kv.Revision) (kv.Revision, error) {
	fd.parts++
	unit := max(len(fd.keys)/rangesAPart, 1)
	parts, end := fd.parts/unit, f.closed.upTo
	isDue := fd.parts%unit == 0 && parts <= skipPartsMax && bits.OnesCount(uint(parts)) == 1
	if upTo >= end || !isDue {
		return upTo, nil
	}
	for _, keys := range fd.keys {
		keysMax := max(parts*f.pollEntries()/len(fd.keys), 1)
		next, err := mvcc.NextWrite(f.cfg.Engine, keys, upTo, keysMax)
		if end = min(end, next-1); err != nil || end <= upTo {
			return upTo, err
		}
	}
	return end, nil
}

// pollEntries returns how many history entries are read at a time: by default 1,000.
func (f *eventFeed) pollEntries() int { return max(f.cfg.Bounds.PartKeysMax/10, 2) }

// limitBytes turns the events read up to upTo into an answer. With previous versions
// they may be much larger, so the answer may end earlier: after a revision or, if the
// request takes parts of revisions, before next.
func (f *eventFeed) limitBytes(
	fd *eventPoll, list []mvcc.Event, upTo kv.Revision,
) (events []wire.ShardEvent, whole kv.Revision, next mvcc.Place, err error) {
	events = make([]wire.ShardEvent, 0, len(list))
	bytes, whole := 0, fd.after
	for i := range list {
		e := &list[i]
		ends := i > 0 && e.Revision > list[i-1].Revision
		if ends {
			whole = list[i-1].Revision
		}
		switch full := i > 0 && bytes >= fd.bytesMax(); {
		case full && ends:
			return events, whole, next, nil
		case full && fd.req.Parts:
			return events, whole, mvcc.Place{Revision: e.Revision, Sub: e.Sub}, nil
		}
		event := wire.ShardEvent{Event: kv.Event{KV: e.KV, Deleted: e.Deleted}, Sub: e.Sub}
		if fd.req.PrevKV {
			if event.Prev, err = f.previousVersion(&event); err != nil {
				return nil, 0, next, err
			}
		}
		events = append(events, event)
		bytes += sizeOf(&event)
	}
	return events, upTo, next, nil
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
	f.waiting = slices.DeleteFunc(f.waiting, func(fd *eventPoll) bool {
		if f.covers([]kv.Range{fd.req.Keys}) {
			return false
		}
		f.answer(fd.origin, &wire.Response{Code: wire.CodeWrongShard}, out)
		return true
	})
}

// pending is true until the buffer stops after the last request. While clients wait for
// events, the shard can be idle.
func (f *eventFeed) pending() bool { return f.buffer.on && len(f.waiting) == 0 }

// tick answers the requests that have waited too long, and stops buffering events if no
// client polls. An outgoing replica refuses all, so that they go to one that gets the next events.
func (f *eventFeed) tick(now wire.Instant, out *Output) {
	if len(f.waiting) > 0 && f.members.IsOutgoing() {
		for _, fd := range f.waiting {
			f.refuse(fd.origin, out)
		}
		f.waiting = nil
	}
	f.waiting = slices.DeleteFunc(f.waiting, func(fd *eventPoll) bool {
		if now-fd.since < pollHold {
			return false
		}
		f.answer(fd.origin, &wire.Response{EventBatch: &wire.EventBatch{
			UpTo: fd.after, Next: fd.from, From: fd.req.From,
		}}, out)
		return true
	})
	if f.buffer.on && len(f.waiting) == 0 && now-f.asked > bufferKeep {
		f.buffer.stop()
	}
}
