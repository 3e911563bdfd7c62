package watch

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// reader polls one or more shards for a set of watches, and merges their events by revision.
type reader struct {
	hub     *Hub
	tenant  *tenant
	owner   owner
	cursors []*shardCursor
	closed  bool

	// index has the watches. prevKVs counts those that want previous values.
	index   index
	prevKVs int
	// batched are the watches for which dispatch has collected events.
	batched []*watch

	// keys, needed and prevKV select the events, as in wire.PollEvents.
	keys   kv.Range
	needed kv.RangeSet
	prevKV bool

	// pos is the revision up to which all events are dispatched.
	pos kv.Revision
	// target is an allocated revision that the reader must reach even if no event follows.
	target kv.Revision
	// need is what all shards were last asked to reach. mark is the last watermark, and atMark
	// counts the cursors that are still there; 0 if that is unknown.
	need, mark kv.Revision
	atMark     int

	// sharesLimit divides BatchBytesMax among the shards. A catch-up drops what it has read ahead
	// when its watches pause, and would otherwise read most events many times.
	sharesLimit bool
	// lastDrained is the cursor that last ran out of pending events.
	lastDrained *shardCursor
}

// owner is the group or catch-up that a reader belongs to.
type owner interface {
	// take dispatches the events above after, up to and including the reader's pos. There may be
	// none. It owns the slice.
	take(after kv.Revision, events []kv.Event)
	// skipTo makes the reader go on after rev, the last compacted revision.
	skipTo(rev kv.Revision)
	// end is called when the reader closes.
	end()
}

// shardCursor is a reader's position in one shard.
type shardCursor struct {
	shard kv.ShardID
	// keys is the range of the shard when the reader began.
	keys kv.Range
	// number identifies the cursor to replicas.
	number uint64
	// upTo is the revision up to which all events of the shard have arrived. Those in
	// pending are not passed on yet.
	upTo    kv.Revision
	pending []wire.ShardEvent
	bytes   int
	// bytesMax bounds each response, and the pending events at which the cursor stops asking.
	bytesMax int
	// next is the position of the rest of a revision, if only its first events have
	// arrived; otherwise it is zero.
	next wire.EventPosition
	// call asks for more events. If target is not 0, the shard has to close that
	// revision.
	call   shardrpc.Call
	target kv.Revision
}

// pollers numbers cursors. A replica keeps the request of a closed cursor for a second, unless
// one with the same number replaces it. So numbers are used again, or short watches would fill
// the replica's list.
type pollers struct {
	last uint64
	free []uint64
}

func (p *pollers) take() (number uint64) {
	if n := len(p.free); n > 0 {
		number, p.free = p.free[n-1], p.free[:n-1]
		return number
	}
	p.last++
	return p.last
}

func (p *pollers) giveBack(number uint64) { p.free = append(p.free, number) }

// start begins to read r.keys after r.pos.
func (r *reader) start(h *Hub, o owner) {
	r.hub, r.owner = h, o
	for _, s := range r.tenant.shards.Overlapping(r.keys) {
		r.cursors = append(r.cursors, &shardCursor{
			shard: s.ID, keys: s.Range, number: h.pollers.take(), upTo: r.pos,
		})
	}
	for _, c := range r.cursors {
		c.bytesMax, c.call.Shard = r.shardBytes(), c.shard
		c.call.Policy = shardrpc.Policy{AnyReplica: true, AskOthers: true, Timeout: pollTimeout}
		c.call.Done = func(now wire.Instant, resp *wire.Response) { r.receive(now, c, resp) }
	}
	r.ask()
}

// shardBytes returns the usual bytesMax of a cursor.
func (r *reader) shardBytes() int {
	const sharesMax = 256 // leaves 1 KiB by default
	if r.sharesLimit {
		return max(r.hub.cfg.Bounds.BatchBytesMax/min(len(r.cursors), sharesMax), 1)
	}
	return r.hub.cfg.Bounds.BatchBytesMax
}

// drained adapts the limit of a cursor that has run out of pending events. The limit grows while
// all events come from this shard.
func (r *reader) drained(c *shardCursor) {
	if c == r.lastDrained {
		c.bytesMax = min(2*c.bytesMax, r.hub.cfg.Bounds.BatchBytesMax)
	} else {
		c.bytesMax = max(c.bytesMax/2, r.shardBytes())
	}
	c.pending, r.lastDrained = nil, c
}

// close ends a reader and its owner.
func (r *reader) close() {
	r.closed = true
	r.owner.end()
	for _, c := range r.cursors {
		r.hub.rpc.Cancel(&c.call)
		r.hub.pollers.giveBack(c.number)
	}
}

// seek drops the pending events, and reads on after pos.
func (r *reader) seek(pos kv.Revision) {
	r.pos, r.mark, r.atMark = pos, pos, 0
	for _, c := range r.cursors {
		r.hub.rpc.Cancel(&c.call)
		c.upTo, c.pending, c.bytes, c.next = r.pos, nil, 0, wire.EventPosition{}
	}
	r.ask()
}

// advanceTo makes the reader reach an allocated revision.
func (r *reader) advanceTo(rev kv.Revision) {
	if rev > r.target {
		r.target = rev
		r.ask()
	}
}

// ask sends the requests that are due.
func (r *reader) ask() {
	r.need = r.target
	for _, c := range r.cursors {
		r.need = max(r.need, c.lastPending())
	}
	for _, c := range r.cursors {
		r.askShard(c, r.need)
	}
}

// lastPending returns the revision of the last pending event, 0 if there is none.
func (c *shardCursor) lastPending() kv.Revision {
	if len(c.pending) == 0 {
		return 0
	}
	return c.pending[len(c.pending)-1].KV.ModRevision
}

// hasWholeRevision reports whether all events of the first pending revision have arrived.
func (c *shardCursor) hasWholeRevision() bool {
	return len(c.pending) > 0 && c.pending[0].KV.ModRevision <= c.upTo
}

// askShard asks a shard for the next events. A request without a target is replaced by
// one with a target; one with a target is left alone.
func (r *reader) askShard(c *shardCursor, need kv.Revision) {
	h := r.hub
	want := need
	if need <= c.upTo {
		want = 0
	}
	// A revision is passed on as a whole, however many events it has.
	full := c.bytes >= c.bytesMax && c.hasWholeRevision()
	switch {
	case r.closed || full:
		return
	case c.call.Pending() && (c.target != 0 || want == 0):
		return
	case c.next.Revision != 0 && r.awaitsTurn():
		return
	}
	h.rpc.Cancel(&c.call)
	c.target = want
	c.call.Request = wire.Request{PollEvents: &wire.PollEvents{
		Poller: c.number, After: c.upTo, Want: want,
		Keys: r.keys.Intersect(c.keys), Needed: r.needed,
		PrevKV: r.prevKV, BytesMax: uint32(c.bytesMax),
		Parts: true, From: c.next,
	}}
	h.rpc.Do(h.now, &c.call)
}

// receive handles a shard's events.
func (r *reader) receive(now wire.Instant, c *shardCursor, resp *wire.Response) {
	batch := resp.EventBatch
	if resp.Code != wire.CodeOK || batch == nil || batch.UpTo < c.upTo {
		r.hub.rpc.Avoid(now, &c.call)
		r.hub.rpc.Retry(now, &c.call)
		return
	}
	if batch.Compacted != 0 {
		r.compacted(batch.Compacted)
		return
	}
	events, bytes, b := batch.Events, sizeOf(batch.Events), &r.hub.cfg.Bounds
	isLong := c.next.Revision != 0 || bytes > 2*b.BatchBytesMax
	if isLong && r.pendingBytes() >= b.PendingBytesMax {
		events = omitPrevious(events)
		bytes = sizeOf(events)
	}
	c.bytes += bytes
	if c.upTo == r.mark && batch.UpTo > r.mark {
		r.atMark--
	}
	c.upTo, c.next, c.pending = batch.UpTo, batch.Next, append(c.pending, events...)
	if c.next.Revision != 0 && r.isOverfull() {
		if r.relieve(c.next.Revision); r.closed {
			return
		}
	}
	if c.target > c.upTo && len(batch.Events) == 0 {
		r.hub.rpc.Avoid(now, &c.call) // the replica may be cut off from its leader
	}
	if r.atMark > 0 && c.lastPending() <= r.need {
		r.askShard(c, r.need) // nothing has changed for the others, of which there may be thousands
		return
	}
	r.advance()
	r.ask()
}

func sizeOf(events []wire.ShardEvent) (bytes int) {
	for i := range events {
		bytes += eventSize(&events[i].Event)
	}
	return bytes
}

func (r *reader) pendingBytes() (sum int) {
	for _, c := range r.cursors {
		sum += c.bytes
	}
	return sum
}

// omitPrevious returns events without their previous values. It copies the rest, which may be part
// of the same message.
func omitPrevious(events []wire.ShardEvent) []wire.ShardEvent {
	if !slices.ContainsFunc(events, func(e wire.ShardEvent) bool { return e.Prev != nil }) {
		return events
	}
	events = slices.Clone(events)
	for i := range events {
		e := &events[i]
		e.KV.Key, e.KV.Value = slices.Clone(e.KV.Key), slices.Clone(e.KV.Value)
		if e.Prev != nil {
			e.Prev, e.Omitted = new(*e.Prev), int32(len(e.Prev.Value))
			e.Prev.Key, e.Prev.Value = e.KV.Key, nil
		}
	}
	return events
}

// advance passes on the events up to the watermark.
func (r *reader) advance() {
	mark := r.watermark()
	r.mark, r.atMark = mark, 0
	for _, c := range r.cursors {
		if c.upTo == mark {
			r.atMark++
		}
	}
	for r.pos < r.mark && !r.closed { // take may seek or close
		events, upTo := r.merge(mark)
		after := r.pos
		r.pos = upTo
		r.owner.take(after, events)
		r.hub.answerProgress()
	}
}

// watermark returns the revision up to which the events of all shards have arrived.
func (r *reader) watermark() kv.Revision {
	mark := r.cursors[0].upTo
	for _, c := range r.cursors {
		mark = min(mark, c.upTo)
	}
	return mark
}

// merge removes and returns the pending events up to mark in order. If there are many
// it stops at the end of an earlier revision, and returns that as upTo.
func (r *reader) merge(mark kv.Revision) (events []kv.Event, upTo kv.Revision) {
	bytes, last := 0, r.pos
	var cursors []*shardCursor
	for _, c := range r.cursors {
		if len(c.pending) > 0 {
			cursors = append(cursors, c)
		}
	}
	for {
		c := nextCursor(cursors, mark)
		if c == nil {
			return events, mark
		}
		e := &c.pending[0]
		if bytes >= batchBytes && e.KV.ModRevision > last {
			return events, last
		}
		size := eventSize(&e.Event)
		bytes, last = bytes+size, e.KV.ModRevision
		if events == nil {
			events = make([]kv.Event, 0, len(c.pending))
		}
		events = append(events, e.Event)
		c.bytes -= size
		if c.pending = c.pending[1:]; len(c.pending) == 0 {
			r.drained(c)
		}
	}
}

// nextCursor returns the cursor with the next event up to mark, nil if there is none.
func nextCursor(cursors []*shardCursor, mark kv.Revision) *shardCursor {
	var first *shardCursor
	for _, c := range cursors {
		if len(c.pending) == 0 || c.pending[0].KV.ModRevision > mark {
			continue
		}
		if first == nil || compareEvents(&c.pending[0], &first.pending[0]) < 0 {
			first = c
		}
	}
	return first
}

// compareEvents orders events by revision, then by their order in the transaction.
func compareEvents(a, b *wire.ShardEvent) int {
	return cmp.Or(cmp.Compare(a.KV.ModRevision, b.KV.ModRevision), cmp.Compare(a.Sub, b.Sub))
}
