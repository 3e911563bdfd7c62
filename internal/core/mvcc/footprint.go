package mvcc

import (
	"iter"

	"github.com/miruvor/miruvor/internal/kv"
)

// Footprint returns the ranges that req may read and write, in all branches, unordered;
// they may overlap. It leaves out reads at a given revision, since no later write can
// change them. It may leave out reads of keys that are among the writes.
func Footprint(req *kv.TxnRequest) (reads, writes []kv.Range) {
	if deletesKeyList(req) {
		return nil, keyListSpans(req)
	}
	f := footprint{}
	f.add(req)
	return f.reads, f.writes
}

type footprint struct{ reads, writes []kv.Range }

func (f *footprint) add(req *kv.TxnRequest) {
	for i := range req.Compares {
		f.reads = append(f.reads, req.Compares[i].Keys())
	}
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for i := range ops {
			switch op := &ops[i]; {
			case op.Range != nil && op.Range.Revision == 0:
				f.reads = append(f.reads, op.Range.Range)
			case op.Put != nil:
				f.writes = append(f.writes, kv.PointRange(op.Put.Key))
			case op.Delete != nil:
				f.writes = append(f.writes, op.Delete.Range)
			case op.Txn != nil:
				f.add(op.Txn)
			}
		}
	}
}

// PutsIn yields the keys in a range that req may put, in any branch.
func PutsIn(req *kv.TxnRequest, keys kv.Range) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) { putsIn(req, keys, yield) }
}

func putsIn(req *kv.TxnRequest, keys kv.Range, yield func([]byte) bool) bool {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for i := range ops {
			put, txn := ops[i].Put, ops[i].Txn
			if put != nil && keys.Contains(put.Key) && !yield(put.Key) ||
				txn != nil && !putsIn(txn, keys, yield) {
				return false
			}
		}
	}
	return true
}
