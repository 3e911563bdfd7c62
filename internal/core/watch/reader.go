package watch

import (
	"cmp"

	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// reader follows one or more shards and passes their events, merged, to a sink.
type reader struct {
	hub     *Hub
	cursors []*shardCursor
	// pos is the revision up to which the sink has all events.
	pos kv.Revision
	// target is a revision that the reader must reach even if no event follows. The
	// oracle has allocated it.
	target kv.Revision
	// need is what all shards were last asked to reach. mark is the last watermark, and atMark
	// counts the cursors that are still there; 0 if that is unknown.
	need, mark kv.Revision
	atMark     int
	keys       kv.Range
	// needed, unless empty, are those of keys whose events the sink needs. It may get others.
	needed   kv.RangeSet
	prevKV   bool
	closed   bool
	sink     sink
	portions portions
}

// sink takes the events of a reader.
type sink interface {
	// take gets all events above after up to and including upTo, and owns the slice. It
	// may be empty.
	take(after, upTo kv.Revision, events []kv.Event)
	// compacted reports that events above pos and below floor are compacted.
	compacted(floor kv.Revision)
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
	// halvings makes requests and pending events smaller than their bounds: see portions.
	halvings int
	// next is the position of the rest of a revision, if only its first events have
	// arrived; otherwise it is zero.
	next wire.EventPosition
	// call asks for more events. If target is not 0, the shard has to close that
	// revision.
	call   shardrpc.Call
	target kv.Revision
	// overdueAt is when the shard counts as silent if it gets no nearer to target; 0 without one.
	overdueAt wire.Instant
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

func (h *Hub) newReader(shards []kv.ShardID, pos kv.Revision, keys kv.Range) reader {
	r := reader{hub: h, pos: pos, keys: keys}
	for _, shard := range shards {
		r.cursors = append(r.cursors, &shardCursor{
			shard: shard, keys: h.rpc.Shard(shard).Range, number: h.pollers.take(), upTo: pos,
		})
	}
	return r
}

// start sends the first requests. The reader must not be copied afterwards.
func (r *reader) start(to sink) {
	r.sink = to
	for _, c := range r.cursors {
		c.call.Shard = c.shard
		c.call.Policy = shardrpc.Policy{AnyReplica: true, AskOthers: true, Timeout: pollTimeout}
		c.call.Done = func(now wire.Instant, resp *wire.Response) { r.receive(now, c, resp) }
	}
	r.ask()
}

// close ends a reader.
func (r *reader) close() {
	if r.closed {
		return
	}
	r.closed = true
	for _, c := range r.cursors {
		r.hub.rpc.Cancel(&c.call)
		r.hub.pollers.giveBack(c.number)
	}
}

// rewind drops the pending events, and reads them again from pos.
func (r *reader) rewind() {
	for _, c := range r.cursors {
		r.hub.rpc.Cancel(&c.call)
		c.upTo, c.pending, c.bytes, c.next = r.pos, nil, 0, wire.EventPosition{}
	}
	r.atMark = 0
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
	bounds := &h.cfg.Bounds
	full := c.bytes >= bounds.PendingBytesMax>>c.halvings && c.hasWholeRevision()
	switch {
	case r.closed || full:
		return
	case c.call.Pending() && (c.target != 0 || want == 0):
		return
	}
	h.rpc.Cancel(&c.call)
	if c.target = want; want == 0 {
		c.overdueAt = 0
	} else if c.overdueAt == 0 {
		c.overdueAt = h.now + silentAfter
	}
	c.call.Request = wire.Request{PollEvents: &wire.PollEvents{
		Poller: c.number, After: c.upTo, Want: want,
		Keys: r.keys.Intersect(c.keys), Needed: r.needed,
		PrevKV: r.prevKV, BytesMax: uint32(max(bounds.BatchBytesMax>>c.halvings, 1)),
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
		r.sink.compacted(batch.Compacted)
		return
	}
	if batch.From != c.next {
		c.dropPart() // a node of an earlier release sends the whole revision again
	}
	for i := range batch.Events {
		c.bytes += eventSize(&batch.Events[i].Event)
	}
	if batch.UpTo > c.upTo || len(batch.Events) > 0 {
		c.overdueAt = 0
	}
	if c.upTo == r.mark && batch.UpTo > r.mark {
		r.atMark--
	}
	c.upTo, c.next, c.pending = batch.UpTo, batch.Next, append(c.pending, batch.Events...)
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

// dropPart drops the events of a revision of which only a part has arrived.
func (c *shardCursor) dropPart() {
	n := len(c.pending)
	for n > 0 && c.pending[n-1].KV.ModRevision > c.upTo {
		n--
		c.bytes -= eventSize(&c.pending[n].Event)
	}
	c.pending = c.pending[:n:n]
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
	for r.pos < mark && !r.closed {
		events, upTo := r.merge(mark)
		after := r.pos
		r.pos = upTo
		r.sink.take(after, upTo, events)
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
			c.pending = nil
			r.portions.drained(c)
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
