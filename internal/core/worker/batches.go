package worker

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/txn"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// batches lets transactions over several shards that want the same keys share their tries
// (docs/decisions/0037). Otherwise each would hold the locks for several round trips.
//
// A transaction that meets locks begins a batch. Those that come while it runs, over the same
// shards and with a key that it writes or a range that it locks, wait here, and are the next batch.
type batches struct {
	calls *calls
	// byKey has the batch that writes a key, or locks a range.
	byKey map[batchKey]*batch
	// shared counts the transactions that were in a batch with others.
	shared int64
}

// batchKey is a key, or the start of a range, for transactions over some shards. Those over other
// shards have other batches, so that none waits for a shard that it does not need.
type batchKey struct{ shards, key string }

// batch is a call of the worker itself, whose operations are the transactions of clients.
type batch struct {
	call    *call
	members []batchable
	// keys are those that it has in byKey.
	keys []batchKey
	// waiting are the transactions for the next batches.
	waiting []batchable
	walks   walkLimit
}

// batchable is a transaction that can be in a batch.
type batchable struct {
	call   *call
	shards string
	// spans are the keys and ranges that it names. contended leaves out the single keys that it
	// only reads.
	spans, contended []kv.Range
	// keys is their number, where a range counts as rangeKeys. walks is txn.WalkedRanges.
	keys, walks int
}

// A batch takes no more transactions once it has so many keys, or bytes.
const (
	batchKeysMax  = 4 * cost.SliceSeeks
	batchBytesMax = 1 << 20
	rangeKeys     = 32
)

// join lets a transaction wait for a batch that contends for its keys, if there is one.
func (bs *batches) join(c *call) bool {
	if len(bs.byKey) == 0 {
		return false
	}
	t, ok := bs.describe(c)
	return ok && bs.wait(t)
}

// take takes a transaction that has met locks, if it can be in a batch.
func (bs *batches) take(now wire.Instant, c *call) bool {
	t, ok := bs.describe(c)
	if ok && !bs.wait(t) {
		bs.start(now, []batchable{t}, batchWalksMax)
	}
	return ok
}

// allowed reports whether all nodes can apply batches. A cluster that an earlier release
// has founded may also go back to the first release, until its map changes.
func (bs *batches) allowed() bool {
	m, rs := bs.calls.shards(), bs.calls.replicas
	return (m.Version() > 1 || rs.foundingKinds >= replica.EntryKindBatch) &&
		m.Oracle() == kv.SystemShard && rs.entryKinds() >= replica.EntryKindBatch
}

func (bs *batches) describe(c *call) (t batchable, ok bool) {
	if c.then != nil || !txn.CanBatch(c.req.Txn) || !bs.allowed() {
		return t, false
	}
	reads, writes := mvcc.Footprint(c.req.Txn)
	t = batchable{call: c, spans: slices.Concat(writes, reads)}
	t.contended = append(writes, slices.DeleteFunc(reads, kv.Range.IsPoint)...)
	t.walks = txn.WalkedRanges(c.req.Txn)
	var ids []kv.ShardID
	for _, r := range t.spans {
		if t.keys++; !r.IsPoint() {
			t.keys += rangeKeys - 1
		}
		for _, s := range bs.calls.shards().Overlapping(r) {
			ids = append(ids, s.ID)
		}
	}
	slices.Sort(ids)
	var shards []byte
	for _, id := range slices.Compact(ids) {
		shards = binary.AppendUvarint(shards, uint64(id))
	}
	t.shards = string(shards)
	return t, true
}

func (bs *batches) wait(t batchable) bool {
	for _, r := range t.spans {
		if b := bs.byKey[batchKey{t.shards, string(r.Start)}]; b != nil {
			t.call.batch, b.waiting = b, append(b.waiting, t)
			t.call.req.account.Enter(stopwatch.Wait{Stage: wire.StageLocks})
			return true
		}
	}
	return false
}

// start starts a batch of the first transactions. The others wait for it.
func (bs *batches) start(now wire.Instant, list []batchable, walksMax int) {
	b := &batch{
		call:  &call{req: Request{Txn: &kv.TxnRequest{}}},
		walks: walkLimit{most: walksMax, began: now},
	}
	keys, bytes := 0, 0
	for _, t := range list {
		t.call.batch = b
		if len(b.members) == mvcc.BatchMax || keys >= batchKeysMax || bytes >= batchBytesMax ||
			!b.walks.take(t.walks) {
			b.waiting = append(b.waiting, t)
			continue
		}
		keys, bytes = keys+t.keys, bytes+t.call.req.Txn.Size()
		bs.add(b, t)
	}
	if len(b.members) > 1 {
		bs.shared += int64(len(b.members))
	}
	b.call.then = func(now wire.Instant, r Reply) { bs.finish(now, b, r) }
	b.call.coordinator = &txnCoordinator{calls: bs.calls, call: b.call, batch: b, inLine: true}
	bs.calls.begin(now, b.call)
}

func (bs *batches) add(b *batch, t batchable) {
	b.members = append(b.members, t)
	t.call.coordinator.inLine = true
	t.call.coordinator.tries = max(t.call.coordinator.tries, 1)
	req := &b.call.req
	req.Txn.Success = append(req.Txn.Success, kv.Op{Txn: t.call.req.Txn})
	req.Deadline = max(req.Deadline, t.call.req.Deadline)
	for _, r := range t.contended {
		if key := (batchKey{t.shards, string(r.Start)}); bs.byKey[key] == nil {
			bs.byKey[key], b.keys = b, append(b.keys, key)
		}
	}
}

// finish answers the members of a batch, and starts the next one.
func (bs *batches) finish(now wire.Instant, b *batch, r Reply) {
	for _, key := range b.keys {
		delete(bs.byKey, key)
	}
	var next []batchable
	tooLarge := errors.Is(r.Err, kv.ErrTooLarge)
	for i, t := range b.members {
		c, try := t.call, b.call.coordinator.try
		c.req.account.Adopt(&r.Timing)
		switch c.batch = nil; {
		case c.done:
		case errors.Is(r.Err, kv.ErrUncertain):
			bs.calls.finish(c, r)
		case r.Err != nil:
			c.coordinator.startAlone(now)
		case r.Txn.Results[i].Txn != nil:
			bs.calls.finish(c, Reply{Txn: r.Txn.Results[i].Txn})
		case try.ErrOf(i) != nil:
			tooLarge = tooLarge || errors.Is(try.ErrOf(i), kv.ErrTooLarge)
			c.coordinator.leftOut(now, try, try.ErrOf(i))
		default: // there was no room for it
			next = append(next, t)
		}
	}
	next = append(next, b.waiting...)
	next = slices.DeleteFunc(next, func(t batchable) bool { return t.call.done })
	if len(next) > 0 {
		bs.start(now, next, b.walks.next(now, tooLarge))
	}
}

// wants reports whether a member is still to run.
func (b *batch) wants(i int) bool { return !b.members[i].call.done }

// mayCommit reports whether the batch may still commit writes of a call.
func (b *batch) mayCommit(c *call) bool {
	try := b.call.coordinator.try
	return try != nil && try.Writes() &&
		slices.ContainsFunc(b.members, func(t batchable) bool { return t.call == c })
}

// walkLimit bounds the ranges that a batch compares or selects from. Each may have any number of
// keys, and nothing commits before all are read. So the bound follows from the batch before.
type walkLimit struct {
	taken, most int
	began       wire.Instant
}

const (
	batchWalksMax = 32
	// batchWalksTime is how long a batch with such ranges should take at most.
	batchWalksTime = wire.Instant(time.Second)
)

// take adds the ranges of a transaction, unless the batch has enough.
func (l *walkLimit) take(walks int) bool {
	if walks > 0 && l.taken >= l.most {
		return false
	}
	l.taken += walks
	return true
}

// next returns the bound for the batch that follows. tooLarge means that the answers of a shard
// did not all fit.
func (l *walkLimit) next(now wire.Instant, tooLarge bool) int {
	if l.taken == 0 {
		return l.most
	}
	most := min(l.most+1, batchWalksMax)
	if tooLarge {
		most = min(most, l.taken/2)
	}
	inTime := wire.Instant(l.taken) * batchWalksTime / max(now-l.began, 1)
	return max(int(min(inTime, wire.Instant(most))), 1)
}
