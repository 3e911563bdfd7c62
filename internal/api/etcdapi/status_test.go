package etcdapi_test

import (
	"context"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// withoutCopy is a node that has no shard, and has seen no write.
type withoutCopy struct {
	kv.Store
	// cutOff makes reads wait for ever.
	cutOff bool
}

func (w withoutCopy) Status(ctx context.Context) (kv.Status, error) {
	st, err := w.Store.Status(ctx)
	st.Shards, st.Revision = nil, kv.FirstRevision
	return st, err
}

func (w withoutCopy) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if w.cutOff {
		<-ctx.Done()
		return kv.RangeResponse{}, kv.ErrTimeout
	}
	return w.Store.Range(ctx, req)
}

func TestStatusOfNodeWithoutCopy(t *testing.T) {
	n := kvfake.New()
	if _, err := kv.Put(t.Context(), n, kv.PutRequest{Key: []byte("a")}); err != nil {
		t.Fatal(err)
	}
	for cutOff, want := range map[bool]int64{false: 2, true: 1} {
		conn := serve(t, etcdapi.Options{Store: withoutCopy{n, cutOff}, Maintainer: n})
		st, err := pb.NewMaintenanceClient(conn).Status(t.Context(), &pb.StatusRequest{})
		if err != nil || st.Header.Revision != want {
			t.Errorf("cut off (%v): %v, %v", cutOff, st, err)
		}
	}
}
