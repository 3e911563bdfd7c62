package mvcc

import (
	"bytes"
	"iter"

	"github.com/miruvor/miruvor/internal/kv"
)

// ReadOnly reports whether no branch of req, nested ones included, puts or
// deletes.
func ReadOnly(req *kv.TxnRequest) bool {
	return !anyOp(req, func(op *kv.Op) bool { return op.Put != nil || op.Delete != nil })
}

// HasRevision reports whether a range in any branch of req names a revision.
func HasRevision(req *kv.TxnRequest) bool {
	return anyOp(req, func(op *kv.Op) bool { return op.Range != nil && op.Range.Revision != 0 })
}

// anyOp reports whether has holds for an operation of any branch.
func anyOp(req *kv.TxnRequest, has func(op *kv.Op) bool) bool {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for i := range ops {
			if has(&ops[i]) || ops[i].Txn != nil && anyOp(ops[i].Txn, has) {
				return true
			}
		}
	}
	return false
}

// PutsIn yields the keys in a range that req may put, in any branch.
func PutsIn(req *kv.TxnRequest, keys kv.Range) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		anyOp(req, func(op *kv.Op) bool {
			return op.Put != nil && keys.Contains(op.Put.Key) && !yield(op.Put.Key)
		})
	}
}

// Spans returns every range of keys that req may read or write, in all branches,
// unordered; they may overlap.
func Spans(req *kv.TxnRequest) []kv.Range {
	spans := make([]kv.Range, 0, len(req.Success))
	addSpans(req, &spans, &spans, &spans)
	return spans
}

// Footprint is Spans, divided into reads and writes. It leaves out reads at a given revision,
// which no later write can change. It may leave out reads of keys that are among the writes.
func Footprint(req *kv.TxnRequest) (reads, writes []kv.Range) {
	writes = make([]kv.Range, 0, len(req.Success))
	addSpans(req, &reads, &writes, new([]kv.Range))
	return reads, writes
}

func addSpans(req *kv.TxnRequest, reads, writes, pastReads *[]kv.Range) {
	for i := range req.Compares {
		// Most compares guard a write of the same key, and need no span of their own.
		c := &req.Compares[i]
		if len(c.RangeEnd) > 0 || len(req.Success) == 0 || !writesKey(&req.Success[0], c.Key) {
			*reads = append(*reads, c.Keys())
		}
	}
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for i := range ops {
			switch op := &ops[i]; {
			case op.Range != nil && op.Range.Revision != 0:
				*pastReads = append(*pastReads, op.Range.Range)
			case op.Range != nil:
				*reads = append(*reads, op.Range.Range)
			case op.Put != nil:
				*writes = append(*writes, kv.PointRange(op.Put.Key))
			case op.Delete != nil:
				*writes = append(*writes, op.Delete.Range)
			case op.Txn != nil:
				addSpans(op.Txn, reads, writes, pastReads)
			}
		}
	}
}

func writesKey(op *kv.Op, key []byte) bool {
	return op.Put != nil && bytes.Equal(op.Put.Key, key) ||
		op.Delete != nil && op.Delete.Contains(key)
}
