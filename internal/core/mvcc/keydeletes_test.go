package mvcc

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// deleteUnless deletes each key unless it has a lease.
func deleteUnless(lease kv.LeaseID, keys ...string) *kv.TxnRequest {
	req := &kv.TxnRequest{}
	for _, key := range keys {
		req.Success = append(req.Success, kv.Op{Txn: &kv.TxnRequest{
			Compares: []kv.Compare{{
				Key: []byte(key), Target: kv.CompareLease, Relation: kv.NotEqual,
				Number: int64(lease),
			}},
			Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: kv.PointRange([]byte(key))}}},
		}})
	}
	return req
}

// A list of keys deleted in parts equals that deleted at once. Transactions that only look like
// such a list take one part.
func TestDeletingKeysInParts(t *testing.T) {
	e := memory.New()
	b := e.NewBatch()
	var writes []Write
	for i := range kv.LeaseID(6) {
		key := fmt.Appendf(nil, "k%d", i)
		writes = append(writes, Write{Key: key, Create: 2, Version: 1, Lease: 7 + i%2})
	}
	if err := errors.Join(Apply(b, nil, 1, 2, writes), b.Commit()); err != nil {
		t.Fatal(err)
	}
	all := []string{"a", "k0", "k1", "k2", "k3", "k4", "k5", "z"}
	changed := func(change func(last *kv.TxnRequest)) *kv.TxnRequest {
		req := deleteUnless(7, "k1", "k3", "k5")
		change(req.Success[2].Txn)
		return req
	}
	type txn = kv.TxnRequest
	for name, test := range map[string]struct {
		req             *kv.TxnRequest
		bytesMax, parts int
	}{
		"some":        {deleteUnless(7, all...), 0, 4},
		"all":         {deleteUnless(9, all...), 0, 4},
		"none":        {deleteUnless(7, "a", "k0", "k2"), 0, 2},
		"too large":   {deleteUnless(9, all...), 100, 2},
		"few":         {deleteUnless(7, "k1", "k3"), 0, 1},
		"a key twice": {deleteUnless(7, "k1", "k3", "k3"), 0, 1},
		"descending":  {deleteUnless(7, "k5", "k3", "k1"), 0, 1},
		"other key":   {changed(func(x *txn) { x.Compares[0].Key = []byte("k1") }), 0, 1},
		"value":       {changed(func(x *txn) { x.Success[0].Delete.PrevKV = true }), 0, 1},
		"range":       {changed(func(x *txn) { x.Success[0].Delete.End = nil }), 0, 1},
		"failure":     {changed(func(x *txn) { x.Failure = x.Success }), 0, 1},
	} {
		v := View{Reader: e, Current: 2, BytesMax: test.bytesMax}
		want, wantErr := Evaluate(v, test.req, Provisional(uint64(test.parts)))
		v.Progress = &Progress{}
		got, parts, err := Evaluation{}, 0, ErrUnfinished
		for errors.Is(err, ErrUnfinished) {
			parts++
			v.Progress.NextPart(2 * singleKeyCost)
			got, err = Evaluate(v, test.req, Provisional(uint64(parts)))
		}
		if len(got.Writes) == 0 {
			got.Writes = nil
		}
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) ||
			parts != test.parts {
			t.Errorf("%s: %d parts: %+v, %v; want %+v, %v", name, parts, got, err, want, wantErr)
		}
	}
}
