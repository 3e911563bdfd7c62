package replica

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// eventBuffer has the recent events of a shard while clients poll for them.
//
// Invariant: it has every event above floor that this replica has applied, ordered by
// revision and position, even if they were applied in another order. Events are never changed, and
// shared by all answers.
type eventBuffer struct {
	on       bool
	floor    kv.Revision
	changes  []bufferedChange
	bytes    int
	bytesMax int
}

// bufferedChange has the events of one transaction.
type bufferedChange struct {
	rev    kv.Revision
	events []wire.ShardEvent
	bytes  int
	// withPrev are the events with previous versions, once a poll asked for these.
	withPrev []wire.ShardEvent
}

func (c *bufferedChange) follows(o *bufferedChange) bool {
	return c.rev > o.rev || c.rev == o.rev && c.events[0].Sub > o.events[0].Sub
}

// eventBytes is the approximate size of an event in memory, without key and value.
const eventBytes = 128

func sizeOf(e *wire.ShardEvent) int {
	n := eventBytes + len(e.KV.Key) + len(e.KV.Value)
	if e.Prev != nil {
		n += len(e.Prev.Key) + len(e.Prev.Value)
	}
	return n
}

// start starts buffering. Everything up to and including applied is applied already.
func (b *eventBuffer) start(applied kv.Revision, bytesMax int) {
	*b = eventBuffer{on: true, floor: applied, bytesMax: bytesMax}
}

// stop empties the buffer and stops buffering.
func (b *eventBuffer) stop() { *b = eventBuffer{} }

// add adds the events of a transaction that is being applied. It copies keys and
// values, because a log entry may be much larger. subs are the writes' places in the
// transaction; nil is 0, 1, 2 and so on.
func (b *eventBuffer) add(rev kv.Revision, writes []mvcc.Write, subs []uint32) {
	if !b.on || rev <= b.floor || len(writes) == 0 {
		return
	}
	if len(writes)*eventBytes > b.bytesMax { // they would be dropped at once
		b.dropUpTo(rev)
		return
	}
	c := bufferedChange{rev: rev, events: make([]wire.ShardEvent, len(writes))}
	size := 0
	for i := range writes {
		size += len(writes[i].Key) + len(writes[i].Value)
	}
	buf := make([]byte, 0, size)
	for i := range writes {
		e := &c.events[i]
		e.Event, e.Sub = writtenEvent(rev, &writes[i]), uint32(i)
		buf, e.KV.Key = cloneInto(buf, e.KV.Key)
		buf, e.KV.Value = cloneInto(buf, e.KV.Value)
		if subs != nil {
			e.Sub = subs[i]
		}
		c.bytes += sizeOf(e)
	}
	b.bytes += c.bytes
	i := len(b.changes)
	for i > 0 && b.changes[i-1].follows(&c) {
		i--
	}
	b.changes = slices.Insert(b.changes, i, c)
	for b.bytes > b.bytesMax {
		b.drop()
	}
}

// cloneInto appends b to buf and returns both.
func cloneInto(buf, b []byte) (longer, clone []byte) {
	n := len(buf)
	buf = append(buf, b...)
	return buf, buf[n:len(buf):len(buf)]
}

// drop removes the oldest change.
func (b *eventBuffer) drop() {
	oldest := &b.changes[0]
	b.floor = oldest.rev
	b.bytes -= oldest.bytes
	*oldest = bufferedChange{}
	b.changes = b.changes[1:]
}

// dropUpTo removes the changes up to and including a revision.
func (b *eventBuffer) dropUpTo(rev kv.Revision) {
	for len(b.changes) > 0 && b.changes[0].rev <= rev {
		b.drop()
	}
	b.floor = rev
}

func writtenEvent(rev kv.Revision, w *mvcc.Write) kv.Event {
	e := kv.Event{KV: kv.KeyValue{Key: w.Key, ModRevision: rev}, Deleted: w.Tombstone}
	if !w.Tombstone {
		e.KV.Value, e.KV.CreateRevision = w.Value, w.Create
		e.KV.Version, e.KV.Lease = w.Version, w.Lease
	}
	return e
}

// covers reports whether the buffer has all events above after.
func (b *eventBuffer) covers(after kv.Revision) bool { return b.on && after >= b.floor }

// A revision with its previous versions is sent whole up to revisionAnswers times the limit of an
// answer. Sent in parts, it could be compacted between two of them.
const revisionAnswers = 16

// prevReader returns a change's events with their previous versions, or nil if these exceed
// bytesMax. The delete of a range has short events, whose previous versions may be gigabytes.
type prevReader func(c *bufferedChange, bytesMax int) []wire.ShardEvent

// collect returns the events of keys above after, up to and including upTo, or up to an
// earlier revision if they exceed bytesMax. With prev they have previous versions, and they also
// end before a revision that is tooLarge with these.
func (b *eventBuffer) collect(
	after, upTo kv.Revision, keys kv.RangeSet, bytesMax int, prev prevReader,
) (list []wire.ShardEvent, end kv.Revision, tooLarge bool) {
	first, _ := slices.BinarySearchFunc(b.changes, after+1, compareRevision)
	bytes, last := 0, after
	eventsBefore, bytesBefore := 0, 0 // of earlier revisions: one may have several changes
	for i := first; i < len(b.changes) && b.changes[i].rev <= upTo; i++ {
		c := &b.changes[i]
		if bytes >= bytesMax && bytes > 0 && c.rev > last {
			return list, last, false
		}
		if c.rev > last {
			last, eventsBefore, bytesBefore = c.rev, len(list), bytes
		}
		if !touches(c.events, keys) {
			continue
		}
		events := c.events
		if prev != nil {
			if events = prev(c, revisionAnswers*bytesMax-(bytes-bytesBefore)); events == nil {
				return list[:eventsBefore], c.rev - 1, true
			}
		}
		for j := range events {
			if keys.Contains(events[j].KV.Key) {
				list = append(list, events[j])
				bytes += sizeOf(&events[j])
			}
		}
	}
	return list, upTo, false
}

func compareRevision(c bufferedChange, rev kv.Revision) int { return cmp.Compare(c.rev, rev) }

func touches(events []wire.ShardEvent, keys kv.RangeSet) bool {
	for i := range events {
		if keys.Contains(events[i].KV.Key) {
			return true
		}
	}
	return false
}
