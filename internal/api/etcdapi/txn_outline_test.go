package etcdapi_test

import (
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// TestTransactionsAreCountedBeforeDecoding: the requests that are refused end in a malformed field,
// which decoding would report.
func TestTransactionsAreCountedBeforeDecoding(t *testing.T) {
	gets := func(outer, inner int) *pb.TxnRequest {
		get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{
			RequestRange: &pb.RangeRequest{Key: []byte("a")},
		}}
		nested := &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{
			RequestTxn: &pb.TxnRequest{Failure: slices.Repeat([]*pb.RequestOp{get}, inner)},
		}}
		return &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{nested}, outer)}
	}
	malformed := func(r *pb.TxnRequest) *pb.TxnRequest {
		r.ProtoReflect().SetUnknown([]byte{0xff})
		return r
	}
	synctest.Test(t, func(t *testing.T) {
		ledger := admission.NewLedger(admission.Config{})
		ledger.SetSize(admission.Transactions, 1<<20)
		store := &slowStore{Store: kvfake.New(), perSecond: 1, patience: time.Minute}
		client := pb.NewKVClient(serve(t, etcdapi.Options{
			Store: store, Maintainer: store.Store, Ledger: ledger,
		}))
		var asking sync.WaitGroup
		for i, c := range []struct {
			request *pb.TxnRequest
			want    error
			waiting int64
		}{
			{gets(15, 50), nil, 0},
			{gets(15, 50), nil, 1},
			{gets(2, 2), nil, 1},
			{malformed(gets(30, 50)), rpctypes.ErrGRPCRequestTooLarge, 1},
			{malformed(gets(50, 100)), rpctypes.ErrGRPCTooManyOps, 1},
		} {
			asking.Go(func() {
				if _, err := client.Txn(t.Context(), c.request); !errors.Is(err, c.want) {
					t.Errorf("request %d: %v, want %v", i, err, c.want)
				}
			})
			synctest.Wait()
			if held := ledger.Holders(); len(held) != 1 || held[0].Waiting != c.waiting {
				t.Errorf("after request %d: %+v, want %d to wait", i, held, c.waiting)
			}
		}
		asking.Wait()
		if synctest.Wait(); len(ledger.Holders()) > 0 {
			t.Errorf("afterwards: %+v", ledger.Holders())
		}
	})
}
