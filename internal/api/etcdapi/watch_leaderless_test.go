package etcdapi_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// lateLeader is a store that has no leader for its first requests.
type lateLeader struct {
	*kvfake.Store
	without atomic.Int64
	err     error
}

func (s *lateLeader) Range(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	if s.without.Add(-1) >= 0 {
		return kv.RangeResponse{}, fmt.Errorf("%w: in a test", s.err)
	}
	return s.Store.Range(ctx, req)
}

// TestWatchOutlivesElections: an etcd client that does not require a leader keeps its
// watch, although its node has no leader for a while.
func TestWatchOutlivesElections(t *testing.T) {
	for _, err := range []error{kv.ErrNoLeader, kv.ErrNotReady} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		store := &lateLeader{Store: kvfake.New(), err: err}
		store.without.Store(3)
		client := etcdClient(t, store)
		watch := client.Watch(ctx, "k", clientv3.WithRev(1))
		if _, err := kv.Put(ctx, store, kv.PutRequest{Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
		resp, ok := <-watch
		if !ok || resp.Err() != nil || len(resp.Events) != 1 {
			t.Errorf("%v: told %v, %v", err, resp.Events, resp.Err())
		}
		if left := store.without.Load(); left >= 0 {
			t.Errorf("%v: %d requests were to fail yet", err, left)
		}
	}
}

// shardsDown is a store of which only the oracle answers.
type shardsDown struct{ *kvfake.Store }

func (s shardsDown) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if !req.Empty() {
		<-ctx.Done()
		return kv.RangeResponse{}, kv.ErrNoLeader
	}
	return s.Store.Range(ctx, req)
}

// All watches of a client share a stream, so none may wait for a shard when it begins or ends.
func TestWatchesBeginAndEndWithoutShards(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	client := etcdClient(t, shardsDown{kvfake.New()})
	for i := range 10 {
		short, end := context.WithCancel(ctx)
		if resp := <-client.Watch(short, "k", clientv3.WithCreatedNotify()); !resp.Created {
			t.Fatalf("watch %d is not created: %v", i, ctx.Err())
		}
		if t.Cleanup(end); i > 0 { // the first keeps the stream open
			end()
		}
	}
}
