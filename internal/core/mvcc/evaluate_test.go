package mvcc

import (
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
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

// Keys deleted in parts give the same result as at once. Each part runs two compares or
// operations, and none runs twice.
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
		"some":        {deleteUnless(7, all...), 0, 7},
		"all":         {deleteUnless(9, all...), 0, 8},
		"none":        {deleteUnless(7, "a", "k0", "k2"), 0, 2},
		"too large":   {deleteUnless(9, all...), 100, 6},
		"few":         {deleteUnless(7, "k1", "k3"), 0, 2},
		"a key twice": {deleteUnless(7, "k1", "k3", "k3"), 0, 3},
		"descending":  {deleteUnless(7, "k5", "k3", "k1"), 0, 3},
		"other key":   {changed(func(x *txn) { x.Compares[0].Key = []byte("k1") }), 0, 3},
		"value":       {changed(func(x *txn) { x.Success[0].Delete.PrevKV = true }), 0, 3},
		"range":       {changed(func(x *txn) { x.Success[0].Delete.End = nil }), 0, 3},
		"failure":     {changed(func(x *txn) { x.Failure = x.Success }), 0, 3},
	} {
		v := View{Reader: e, Current: 2, BytesMax: test.bytesMax}
		want, wantErr := Evaluate(v, test.req, Provisional(uint64(test.parts)))
		v.Progress = &Progress{}
		got, parts, err := Evaluation{}, 0, ErrUnfinished
		for errors.Is(err, ErrUnfinished) {
			parts++
			v.Progress.NextPart(2 * cost.Seek)
			got, err = Evaluate(v, test.req, Provisional(uint64(parts)))
		}
		got.SetRevision(3)
		want.SetRevision(3)
		got.own = want.own
		if !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) ||
			parts != test.parts {
			t.Errorf("%s: %d parts: %+v, %v; want %+v, %v", name, parts, got, err, want, wantErr)
		}
	}
}

type allLeases struct{ active bool }

func (l allLeases) Active([]byte, kv.LeaseID) bool { return l.active }

// A revocation does not wait for a suspended transaction, so it would miss the key.
func TestLeaseEndsBetweenParts(t *testing.T) {
	req := &kv.TxnRequest{Success: []kv.Op{
		{Put: &kv.PutRequest{Key: []byte("a"), Lease: 7}}, {Put: &kv.PutRequest{Key: []byte("b")}},
	}}
	v := View{Reader: memory.New(), Leases: allLeases{active: true}, Progress: &Progress{}}
	v.Progress.NextPart(cost.Seek)
	if _, err := Evaluate(v, req, Provisional(1)); !errors.Is(err, ErrUnfinished) {
		t.Fatal(err)
	}
	v.Leases = allLeases{}
	v.Progress.NextPart(cost.Seek)
	if _, err := Evaluate(v, req, Provisional(2)); !errors.As(err, new(*InactiveLease)) {
		t.Errorf("the last part: %v", err)
	}
}

// A write is ordered at its last part, and so after a compaction between its parts.
func TestWriteReadsCompactedRevision(t *testing.T) {
	req := &kv.TxnRequest{Success: []kv.Op{
		{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("a")), Revision: 2}},
		{Put: &kv.PutRequest{Key: []byte("b")}},
	}}
	for floor, want := range map[kv.Revision]error{2: nil, 3: kv.ErrCompacted} {
		v := View{Reader: memory.New(), Current: 3, Progress: &Progress{}}
		v.Progress.NextPart(cost.Seek)
		if _, err := Evaluate(v, req, Provisional(1)); !errors.Is(err, ErrUnfinished) {
			t.Fatal(err)
		}
		v.Compacted = floor
		v.Progress.NextPart(cost.Seek)
		if _, err := Evaluate(v, req, Provisional(2)); !errors.Is(err, want) {
			t.Errorf("compacted at %d: %v, want %v", floor, err, want)
		}
	}
}
