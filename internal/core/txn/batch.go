package txn

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A batch is one try of several transactions. It locks and reads the keys of all, and evaluates
// one after the other, each on the writes of those before it. Each that writes gets a revision of
// its own, and one record commits them all.

// CanBatch reports whether a transaction can be in a batch. It must write, but not just delete a
// range, which may have any number of keys. It must not read at a revision that it names.
func CanBatch(req *kv.TxnRequest) bool {
	return !mvcc.ReadOnly(req) && !req.DeletesRange() && !mvcc.HasRevision(req)
}

// WalkedRanges counts the ranges that a transaction compares or selects from, in any branch. The
// shards may read all of their keys, however short the answer is.
func WalkedRanges(req *kv.TxnRequest) (n int) {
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
				n += WalkedRanges(op.Txn)
			}
		}
	}
	return n
}

// NewBatch plans a try of the transactions that are the operations of req: at most mvcc.BatchMax,
// which CanBatch has accepted. Evaluate leaves out those whose index is not wanted by then.
func NewBatch(
	id wire.TxnID, req *kv.TxnRequest, m *placement.Map, here func(kv.ShardID) bool,
	wanted func(i int) bool,
) *Try {
	t := &Try{ID: id, req: req, wanted: wanted, errs: map[int]error{}}
	t.plan(m, here)
	return t
}

func (t *Try) isBatch() bool { return t.wanted != nil }

// ErrOf returns why a wanted transaction of an evaluated batch was left out; nil if there was no
// room for it.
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
