package txn

import (
	"reflect"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// A client that filters and sorts finds the same whether or not the store has left out keys,
// in one shard and in several. The values are long, so that it does.
func TestSelectionChangesNothing(t *testing.T) {
	seeds := suite.Size[uint64](300, 1000)
	for seed := range seeds {
		w := newWorld(seed)
		w.padding = 17 << 10
		for range 20 {
			w.write()
		}
		req, selections := w.txn(1), map[*kv.RangeRequest]*kv.Selection{}
		last := kv.Op{Range: &kv.RangeRequest{WantCount: true}} // it meets all writes
		req.Success, req.Failure = append(req.Success, last), append(req.Failure, last)
		w.drawSelections(req, selections)
		if kv.DefaultLimits.CheckTxn(req) != nil {
			continue
		}
		rev := w.last + 1
		want, err := mvcc.Evaluate(w.view(), req, mvcc.Provisional(1000))
		if err != nil {
			continue
		}
		for read, s := range selections {
			read.Select = s
		}
		one, err := mvcc.Evaluate(w.view(), req, mvcc.Provisional(1000))
		try, tryErr := w.try(t, req)
		if err != nil || tryErr != nil {
			t.Fatalf("seed %d: %v, %v", seed, err, tryErr)
		}
		finish(&want, rev)
		finish(&one, rev)
		if try.Writes() {
			checkCommit(t, seed, w, try, &want, rev)
		}
		applySelections(req, &want.Response)
		for i, got := range []*kv.TxnResponse{&one.Response, try.Response(rev)} {
			if applySelections(req, got); !reflect.DeepEqual(*got, want.Response) {
				t.Fatalf("seed %d: another answer; split: %v", seed, i > 0)
			}
		}
	}
}

// drawSelections makes the ranges of req fit for a selection, and draws one for each.
func (w *world) drawSelections(req *kv.TxnRequest, to map[*kv.RangeRequest]*kv.Selection) {
	bound := func() kv.Revision {
		return kv.Revision(w.rng.IntN(5) / 4 * w.rng.IntN(int(w.last)+3))
	}
	for _, op := range slices.Concat(req.Success, req.Failure) {
		if op.Txn != nil {
			w.drawSelections(op.Txn, to)
		}
		if r := op.Range; r != nil && !r.CountOnly {
			r.Limit, r.BytesMax, r.Reverse = 0, 0, false
			to[r] = &kv.Selection{
				MinCreate: bound(), MaxCreate: bound(), MinMod: bound(), MaxMod: bound(),
				SortBy: kv.SortTarget(w.rng.IntN(5)), Descending: w.rng.IntN(2) == 0,
				Best: w.rng.IntN(3),
			}
		}
	}
}

func applySelections(req *kv.TxnRequest, resp *kv.TxnResponse) {
	ops := req.Failure
	if resp.Succeeded {
		ops = req.Success
	}
	for i, op := range ops {
		if op.Txn != nil {
			applySelections(op.Txn, resp.Results[i].Txn)
		}
		if op.Range == nil || op.Range.Select == nil {
			continue
		}
		var used []kv.KeyValue
		s, got := op.Range.Select, resp.Results[i].Range
		slices.SortFunc(got.KVs, func(a, b kv.KeyValue) int { return s.Compare(&a, &b) })
		for _, pair := range got.KVs {
			if s.Passes(&pair) && (s.Best == 0 || len(used) < s.Best) {
				used = append(used, pair)
			}
		}
		got.KVs = used
	}
}
