package txn

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestBatchIsOneAfterTheOther evaluates random transactions as a batch, and one after the other
// on the whole store: results, revisions and writes are the same.
func TestBatchIsOneAfterTheOther(t *testing.T) {
	seeds := suite.Size[uint64](300, 5000)
	ran, several := 0, 0
	for seed := range seeds {
		w := newWorld(seed)
		req, unwanted := w.batch(), w.rng.IntN(20)
		if seed%5 == 0 {
			w.selectInBatch(req)
		}
		try := w.newBatch(req, int(seed%2), func(i int) bool { return i != unwanted })
		if err := w.run(t, try); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		before, rev := w.last, w.last
		if try.Writes() {
			rev++
		}
		writes := w.batchWrites(t, try, rev)
		var want []string
		for i, got := range try.Response(rev).Results {
			if got.Txn == nil && (i == unwanted || w.mayBeLeftOut(req.Success[i].Txn, before)) {
				continue
			}
			if i == unwanted {
				t.Fatalf("seed %d: transaction %d is not wanted, and has run", seed, i)
			}
			ran++
			want = append(want, w.expect(t, seed, req.Success[i].Txn, got.Txn)...)
		}
		if slices.Sort(want); !slices.Equal(writes, want) {
			t.Fatalf("seed %d: it writes\n%q\none after the other\n%q", seed, writes, want)
		}
		if got := kv.Revision(try.Revisions()); got != w.last-before {
			t.Fatalf("seed %d: it takes %d revisions, not %d", seed, got, w.last-before)
		}
		if try.Revisions() > 1 {
			several++
		}
	}
	if ran < int(seeds*3) || several < int(seeds/2) {
		t.Errorf("in %d batches only %d transactions ran; %d took several revisions", seeds, ran,
			several)
	}
}

// newBatch plans a batch whose values of at least bytesMin are deposited; none if that is 0.
func (w *world) newBatch(req *kv.TxnRequest, bytesMin int, wanted func(int) bool) *Try {
	w.deposits = map[wire.TxnID][]byte{}
	id, rests, all := wire.TxnID{Node: 1}, []*wire.Sequence(nil), &kv.TxnRequest{}
	newID := func() wire.TxnID { id.Seq++; return id }
	for _, op := range req.Success {
		rest, deposits := Deposit(op.Txn, bytesMin, &w.shards, newID)
		rests, all.Success = append(rests, rest), append(all.Success, kv.Op{Txn: &rest.Txn})
		for _, d := range deposits {
			for _, v := range d.Deposit.Values {
				w.deposits[v.ID] = v.Data
			}
		}
	}
	try := NewBatch(newID(), all, &w.shards, func(kv.ShardID) bool { return false }, wanted)
	for _, rest := range rests {
		try.UseDeposits(&rest.Txn, rest.Deposits)
	}
	return try
}

// prepared answers a Prepare with deposits.
func (w *world) prepared(p *wire.Prepare, told *wire.MultiReadResponse) *wire.Response {
	values := slices.Clone(p.Values)
	for i, v := range values {
		if v.Read {
			values[i].Data = w.deposits[v.ID]
		}
	}
	return &wire.Response{Prepared: &wire.Prepared{MultiRead: *told, Values: values}}
}

// batch draws transactions that can be in a batch.
func (w *world) batch() *kv.TxnRequest {
	req := &kv.TxnRequest{}
	for n := 2 + w.rng.IntN(8); len(req.Success) < n; {
		txn := w.txn(1)
		if CostOf(txn, 0).Class != Unbatched && kv.DefaultLimits.CheckTxn(txn) == nil {
			req.Success = append(req.Success, kv.Op{Txn: txn})
		}
	}
	return req
}

// selectInBatch gives each transaction a range with a selection. It adds long values, so that the
// shards leave out keys.
func (w *world) selectInBatch(req *kv.TxnRequest) {
	w.padding = 17 << 10
	for range 20 {
		w.write()
	}
	for _, op := range req.Success {
		op.Txn.Success = append(op.Txn.Success, kv.Op{Range: &kv.RangeRequest{WantCount: true}})
	}
	selections := map[*kv.RangeRequest]*kv.Selection{}
	w.drawSelections(req, selections)
	for read, s := range selections {
		read.Select = s
	}
}

// mayBeLeftOut reports whether a transaction fails, or compares a range or the revision of a key
// that was written after a revision.
func (w *world) mayBeLeftOut(req *kv.TxnRequest, after kv.Revision) bool {
	_, err := mvcc.Evaluate(w.view(), req, mvcc.Provisional(1))
	return errors.Is(err, kv.ErrKeyNotFound) || w.comparesWritten(req, after)
}

// isWritten reports whether a key of a range has a version above a revision.
func (w *world) isWritten(keys kv.Range, after kv.Revision) bool {
	span := keyspace.VersionSpan(keys)
	it, _ := w.view().Reader.NewIter(span.Start, span.End)
	defer func() { _ = it.Close() }()
	for on := it.First(); on; on = it.Next() {
		if _, rev, _ := keyspace.SplitVersionKey(it.Key()); rev > after && rev <= w.last {
			return true
		}
	}
	return false
}

func (w *world) comparesWritten(req *kv.TxnRequest, after kv.Revision) bool {
	for _, c := range req.Compares {
		if !c.Keys().IsPoint() && w.isWritten(c.Keys(), after) {
			return true
		}
		resp, err := w.view().Range(kv.RangeRequest{Range: c.Keys()})
		if err == nil && len(resp.KVs) > 0 && resp.KVs[0].ModRevision > after &&
			(c.Target == kv.CompareMod || c.Target == kv.CompareCreate) {
			return true
		}
	}
	return slices.ContainsFunc(slices.Concat(req.Success, req.Failure), func(op kv.Op) bool {
		return op.Txn != nil && w.comparesWritten(op.Txn, after)
	})
}

// expect runs a transaction on the whole store, compares the answer, and returns the writes.
func (w *world) expect(
	t *testing.T, seed uint64, req *kv.TxnRequest, got *kv.TxnResponse,
) (writes []string) {
	t.Helper()
	want, err := mvcc.Evaluate(w.view(), req, mvcc.Provisional(1))
	if err != nil || got == nil {
		t.Fatalf("seed %d: the answer is %v, in one store the error is %v", seed, got, err)
	}
	if len(want.Writes) > 0 {
		w.last++
	}
	finish(&want, w.last)
	w.apply(&want)
	applySelections(req, &want.Response)
	applySelections(req, got)
	if !reflect.DeepEqual(*got, want.Response) {
		t.Fatalf("seed %d: the answer is\n%s\nin one store\n%s", seed, show(got),
			show(&want.Response))
	}
	for i := range want.Writes {
		writes = append(writes, placed(w.last, uint32(i), &want.Writes[i]))
	}
	return writes
}

// batchWrites returns what the effects of all shards write, sorted.
func (w *world) batchWrites(t *testing.T, try *Try, rev kv.Revision) (writes []string) {
	t.Helper()
	d := try.Commit(rev)
	for _, p := range append([]wire.Part{{Shard: try.Primary(), Effect: d.Effect}}, d.Others...) {
		if len(p.Effect) == 0 {
			continue
		}
		parts, err := mvcc.DecodeBatch(p.Effect)
		if err != nil {
			t.Fatal(err)
		}
		for _, part := range parts {
			for i, sub := range part.Subs {
				write := &part.Writes[i]
				if n := write.Prepared; n != 0 {
					id := try.byShard[p.Shard].prepare.Values[n-1].ID
					write.Value, write.Prepared = w.deposits[id], 0
				}
				writes = append(writes, placed(rev+kv.Revision(part.Offset), sub, write))
			}
		}
	}
	slices.Sort(writes)
	return writes
}

func placed(rev kv.Revision, sub uint32, w *mvcc.Write) string {
	return fmt.Sprintf("%v.%d %s", rev, sub, printed(w))
}
