package mvcc

import (
	"errors"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// A page ends where the response is full, wherever that is in a block of the counts or in a part.
func TestPageEndsWithTheBudget(t *testing.T) {
	const keys, size = 100, len("k0000v") + pairBytes
	e, counts := created(t, keys, 2), rangestat.New(rangestat.Bounds{BlockKeys: 8}, kv.Range{}, 2)
	if _, err := countBlocks(e, counts, newest, 10*keys); err != nil {
		t.Fatal(err)
	}
	for fit := 1; fit <= keys; fit++ {
		for i := range 4 {
			req := kv.RangeRequest{Limit: fit, WantCount: i&1 > 0, Reverse: i&2 > 0}
			v := View{Reader: e, At: 2, Current: 2, Derived: counting(counts)}
			want, _ := v.Range(req)
			req.Limit, req.BytesMax, v.BytesMax = 0, 1<<20, fit*size
			if got, _ := rangeInParts(t, v, req, 7); !reflect.DeepEqual(got, want) {
				t.Fatalf("%+v: %d keys of %d, more: %v; want %d of %d",
					req, len(got.KVs), got.Count, got.More, fit, want.Count)
			}
		}
	}
}

func TestBudgetRefusesWhatCannotGoOn(t *testing.T) {
	v := View{Reader: created(t, 100, 2), At: 2, Current: 2, BytesMax: 1000}
	paged := kv.RangeRequest{BytesMax: 1 << 20}
	_, whole := v.Range(kv.RangeRequest{})
	multi, _ := v.MultiRead(&wire.MultiRead{Reads: []kv.RangeRequest{paged}})
	forTxn := (&wire.Response{Code: multi.Results[0].Code}).Err()
	_, inTxn := Evaluate(v, &kv.TxnRequest{Success: []kv.Op{{Range: &paged}}}, 0)
	v.BytesMax = 1
	_, firstKey := v.Range(paged)
	for i, err := range []error{whole, forTxn, inTxn, firstKey} {
		if !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("%d: %v", i, err)
		}
	}
}

func TestKeptValuesAreBounded(t *testing.T) {
	e := memory.New()
	b := e.NewBatch()
	var keeps []kv.Op
	for i, key := range []string{"a", "b"} {
		w := Write{Key: []byte(key), Value: make([]byte, 100), Version: 1}
		w.Create = kv.Revision(i + 2)
		if err := Apply(b, nil, 1, w.Create, []Write{w}); err != nil {
			t.Fatal(err)
		}
		keeps = append(keeps, kv.Op{Put: &kv.PutRequest{Key: w.Key, IgnoreValue: true}})
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		ops, keptMax int
		want         error
	}{{1, 50, nil}, {2, 199, kv.ErrTooLarge}, {2, 200, nil}} {
		v := View{Reader: e, Current: 3, BytesMax: 10, KeptMax: c.keptMax}
		_, err := Evaluate(v, &kv.TxnRequest{Success: keeps[:c.ops]}, Provisional(1))
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
