package etcdapi

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// writesOnly refuses the transactions that may return keys, and returns one key a page.
type writesOnly struct{ *kvfake.Store }

func (s writesOnly) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	for op := range req.Ops() {
		if op.Range != nil && !op.Range.CountOnly || op.Put != nil && op.Put.PrevKV ||
			op.Delete != nil && op.Delete.PrevKV {
			return kv.TxnResponse{}, kv.ErrTooLarge
		}
	}
	return s.Store.Txn(ctx, req)
}

func (s writesOnly) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	req.BytesMax = 1
	return s.Store.Range(ctx, req)
}

// TestWriteThenRead: random transactions get the answers that the store would have given.
func TestWriteThenRead(t *testing.T) {
	whole, late := kvfake.New(), writesOnly{kvfake.New()}
	model := kvServer{api: New(Options{Store: whole, Maintainer: whole})}
	tested := kvServer{api: New(Options{Store: late, Maintainer: late})}
	draw, served := txnDrawer{rand.New(rand.NewPCG(1, 2))}, 0
	for range 5000 {
		r := draw.txn(1)
		want, wantErr := model.txn(t.Context(), r)
		got, err := tested.txn(t.Context(), r)
		if !errors.Is(err, wantErr) {
			t.Fatalf("%v: %v, want %v", r, err, wantErr)
		} else if err != nil {
			continue
		}
		if got, want := got.append(nil), want.append(nil); !bytes.Equal(got, want) {
			t.Fatalf("%v:\n got %q\nwant %q", r, got, want)
		}
		served++
	}
	if served < 2000 {
		t.Errorf("only %d transactions were valid", served)
	}
}

type txnDrawer struct{ *rand.Rand }

func (d txnDrawer) oneIn(n int) bool { return d.IntN(n) == 0 }
func (d txnDrawer) key() []byte      { return []byte{"\x00abcdefg"[d.IntN(8)]} }
func (d txnDrawer) end() []byte      { return [][]byte{nil, {0}, d.key()}[d.IntN(3)] }

func (d txnDrawer) txn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{Compare: []*pb.Compare{{Key: d.key(), RangeEnd: d.end()}}}
	for range d.IntN(6) {
		r.Success, r.Failure = append(r.Success, d.op(depth)), append(r.Failure, d.op(depth))
	}
	return r
}

func (d txnDrawer) op(depth int) *pb.RequestOp {
	switch {
	case depth > 0 && d.oneIn(10):
		return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: d.txn(depth - 1)}}
	case d.oneIn(3):
		r := &pb.PutRequest{Key: d.key(), PrevKv: d.oneIn(2), IgnoreValue: d.oneIn(5)}
		if !r.IgnoreValue {
			r.Value = d.key()
		}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	case d.oneIn(4):
		r := &pb.DeleteRangeRequest{Key: d.key(), RangeEnd: d.end(), PrevKv: d.oneIn(2)}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	r := &pb.RangeRequest{
		Key: d.key(), RangeEnd: d.end(), Limit: d.Int64N(4), KeysOnly: d.oneIn(5),
		CountOnly: d.oneIn(8), SortOrder: pb.RangeRequest_SortOrder(d.IntN(3)),
	}
	if d.oneIn(3) {
		r.SortTarget = pb.RangeRequest_SortTarget(d.IntN(5))
	}
	if d.oneIn(10) {
		r.Revision = d.Int64N(10)
	}
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
}
