package txn

import (
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A batch is one try of several transactions. It locks and reads the keys of all, and evaluates
// one after the other, each on the writes of those before it. Each that writes gets a revision of
// its own, and one record commits them all.

// Class says which transactions share batches, so that a quick one does not wait for slow ones.
type Class uint8

// The classes, and their number.
const (
	Unbatched Class = iota
	// Short and Long transactions name only single keys.
	Short
	Long
	Ranged
	Classes
)

// Cost is what transactions take of a batch.
type Cost struct {
	Class Class
	// Keys counts a range as rangeKeys. Walks counts the ranges that are compared or selected from:
	// the shards may read all of their keys, however short the answer is.
	Keys, Bytes, Walks int
}

const (
	batchKeysMax, batchBytesMax = 4 * cost.SliceSeeks, 1 << 20
	shortKeysMax, shortBytesMax = 32, 16 << 10
	rangeKeys                   = 32
)

// CostOf returns the cost of a transaction. For a batch it must write, but not just delete a range,
// which may have any number of keys. It must not read at a revision that it names. deposited is the
// size of the values that req is without.
func CostOf(req *kv.TxnRequest, deposited int) Cost {
	c := Cost{Class: Short, Bytes: req.Size() + deposited, Walks: walks(req)}
	for _, r := range mvcc.Spans(req) {
		if c.Keys++; !r.IsPoint() {
			c.Class, c.Keys = Ranged, c.Keys+rangeKeys-1
		}
	}
	switch {
	case mvcc.ReadOnly(req) || req.DeletesRange() || mvcc.HasRevision(req) || c.FillsBatch():
		return Cost{}
	case c.Class == Short && (c.Keys > shortKeysMax || c.Bytes > shortBytesMax):
		c.Class = Long
	}
	return c
}

// Add adds the cost of another transaction.
func (c *Cost) Add(o *Cost) {
	c.Keys, c.Bytes, c.Walks = c.Keys+o.Keys, c.Bytes+o.Bytes, c.Walks+o.Walks
}

// FillsBatch reports whether a batch has no room for more.
func (c *Cost) FillsBatch() bool { return c.Keys >= batchKeysMax || c.Bytes >= batchBytesMax }

func walks(req *kv.TxnRequest) (n int) {
	for i := range req.Compares {
		if len(req.Compares[i].RangeEnd) > 0 {
			n++
		}
	}
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for _, op := range ops {
			switch {
			case op.Range != nil && selects(op.Range):
				n++
			case op.Txn != nil:
				n += walks(op.Txn)
			}
		}
	}
	return n
}

// ShardsOf returns the shards that a transaction needs, sorted.
func ShardsOf(req *kv.TxnRequest, m *placement.Map) (ids []kv.ShardID) {
	for _, r := range mvcc.Spans(req) {
		for _, s := range m.Overlapping(r) {
			ids = append(ids, s.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// NewBatch plans a try of the transactions that are the operations of req: at most mvcc.BatchMax,
// none of them Unbatched. Evaluate leaves out those whose index is not wanted by then.
func NewBatch(
	id wire.TxnID, req *kv.TxnRequest, m *placement.Map, here func(kv.ShardID) bool,
	wanted func(i int) bool,
) *Try {
	t := &Try{ID: id, req: req, wanted: wanted, errs: map[int]error{}}
	t.plan(m, here)
	return t
}

func (t *Try) isBatch() bool { return t.wanted != nil }

// errUnread means that a shard could not read a key, mostly because the answer was full.
var errUnread = fmt.Errorf("%w: the reads of a batch", kv.ErrTooLarge)

// checkKeys returns an error if a transaction names keys that its batch has not locked or read, or
// values that the shards lack.
func (t *Try) checkKeys(req *kv.TxnRequest) error {
	lacksLock := func(r kv.Range) bool { // a wider lock is that of another transaction
		return t.unlocked.Overlaps(r) && slices.ContainsFunc(t.skipped, r.ContainsRange)
	}
	switch {
	case len(t.skipped) > 0 && slices.ContainsFunc(mvcc.Spans(req), lacksLock):
		return kv.ErrConflict
	case len(t.unread) > 0 && slices.ContainsFunc(mvcc.Spans(req), t.unread.Overlaps):
		return errUnread
	case t.lacksValues(req):
		return ErrNoValues
	}
	return nil
}

// ErrOf returns why a wanted transaction of an evaluated batch was left out; nil if it only has to
// wait for the next batch.
func (t *Try) ErrOf(i int) error { return t.errs[i] }

// batchResponse has a result for each transaction, which is empty if that was left out.
func (t *Try) batchResponse(rev kv.Revision) *kv.TxnResponse {
	if t.Writes() {
		rev-- // the state before the first write
	}
	resp := &kv.TxnResponse{Results: make([]kv.Result, len(t.req.Success))}
	for i := range t.evaluated {
		e := &t.evaluated[i]
		if len(e.Writes) > 0 {
			rev++
		}
		e.SetRevision(rev)
		resp.Results[e.index].Txn = &e.Response
	}
	return resp
}
