package txn

import (
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestClearingChangesNothing: a random transaction has the same results, and the same writes in the
// same order, whether it lists the keys that it deletes or not.
func TestClearingChangesNothing(t *testing.T) {
	seeds, mixed := suite.Size[uint64](2000, 10_000), uint64(0)
	for seed := range seeds {
		w := newWorld(seed)
		req := w.txn(2)
		for op := range req.Ops() {
			if op.Range != nil && !op.Range.IsPoint() && seed%2 == 0 {
				*op = kv.Op{Delete: &kv.DeleteRequest{Range: op.Range.Range}}
			} else if op.Delete != nil && !op.Delete.IsPoint() {
				op.Delete.PrevKV = false
			}
		}
		if kv.DefaultLimits.CheckTxn(req) != nil || !CanClear(req) || req.DeletesRange() {
			continue
		}
		want, wantErr := mvcc.Evaluate(w.view(), req, mvcc.Provisional(1000))
		try := NewClear(wire.TxnID{}, req, &w.shards, func(kv.ShardID) bool { return true })
		if err := w.run(t, try); !sameError(err, wantErr) {
			t.Fatalf("seed %d: %v, want %v", seed, err, wantErr)
		} else if err != nil {
			continue
		}
		finish(&want, w.last+1)
		wanted := map[uint32]string{}
		for i := range want.Writes {
			wanted[uint32(i)] = printed(&want.Writes[i])
		}
		if got := w.writesOf(t, try.Commit(0)); !reflect.DeepEqual(got, wanted) {
			t.Fatalf("seed %d: the writes are\n%v, want\n%v", seed, got, wanted)
		}
		if got := try.Response(w.last + 1); !reflect.DeepEqual(*got, want.Response) {
			t.Fatalf("seed %d: the answer is\n%s, want\n%s", seed, show(got), show(&want.Response))
		}
		if try.cleared > 0 && try.Bytes() > 0 {
			mixed++
		}
	}
	if mixed < seeds/50 {
		t.Errorf("only %d of %d both cleared and listed keys", mixed, seeds)
	}
}

// writesOf returns what the shards would write for mixed effects, by position.
func (w *world) writesOf(t *testing.T, d *wire.Decide) map[uint32]string {
	t.Helper()
	writes := map[uint32]string{}
	add := func(p mvcc.Part, err error) {
		if err != nil {
			t.Fatal(err)
		}
		for i, sub := range p.Subs {
			writes[sub] += printed(&p.Writes[i])
		}
	}
	for _, p := range append(d.Others, wire.Part{Effect: d.Effect}) {
		if len(p.Effect) == 0 {
			continue
		}
		m, err := mvcc.DecodeMixed(p.Effect, w.last+1)
		add(m.Part, err)
		for _, r := range m.Ranges {
			part, _, err := mvcc.ReadClear(w.engine,
				mvcc.Clearing{Keys: r.Range, Revision: w.last + 1, Sub: r.Sub},
				mvcc.ClearBounds{KeysMax: 100, BytesMax: 1 << 20})
			add(part, err)
		}
	}
	return writes
}
