package etcdapi_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// interrupted is a store that calls a function before the next range, which may fail it.
type interrupted struct {
	*kvfake.Store
	before atomic.Pointer[func() error]
}

func (s *interrupted) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if f := s.before.Swap(nil); f != nil {
		if err := (*f)(); err != nil {
			return kv.RangeResponse{}, err
		}
	}
	return s.Store.Range(ctx, req)
}

// A node reads the queue late: the caller's lease has ended, and the lock has passed it by.
func TestLateLockIsNotGranted(t *testing.T) {
	store, ctx := &interrupted{Store: kvfake.New()}, t.Context()
	client := etcdClient(t, store)
	service := v3lockpb.NewLockClient(client.ActiveConnection())
	first, err := service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job")})
	if err != nil {
		t.Fatal(err)
	}
	lease := newSession(t, client).Lease()
	store.before.Store(new(func() error {
		_, err := client.Revoke(ctx, lease)
		if err == nil {
			_, err = service.Unlock(ctx, &v3lockpb.UnlockRequest{Key: first.Key})
		}
		if err == nil {
			_, err = service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job")})
		}
		if err != nil {
			t.Error(err)
		}
		return nil
	}))
	late, err := service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job"), Lease: int64(lease)})
	if err == nil {
		t.Errorf("granted at revision %d, when another had the lock", late.Header.Revision)
	}
}

// A holder asks again, and a read fails. It must keep what its first call has got.
func TestFailedRepetitionKeepsTheEntry(t *testing.T) {
	store, ctx := &interrupted{Store: kvfake.New()}, t.Context()
	client := etcdClient(t, store)
	lease, conn := int64(newSession(t, client).Lease()), client.ActiveConnection()
	for name, ask := range map[string]func() error{
		"job": func() error {
			_, err := v3lockpb.NewLockClient(conn).Lock(ctx,
				&v3lockpb.LockRequest{Name: []byte("job"), Lease: lease})
			return err
		},
		"who": func() error {
			_, err := v3electionpb.NewElectionClient(conn).Campaign(ctx,
				&v3electionpb.CampaignRequest{Name: []byte("who"), Lease: lease})
			return err
		},
	} {
		if err := ask(); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Put(ctx, name+"/waiter", ""); err != nil { // or it needs no read
			t.Fatal(err)
		}
		store.before.Store(new(func() error { return kv.ErrTooManyRequests }))
		failure := ask()
		left, err := store.Range(ctx, kv.RangeRequest{Range: kv.PrefixRange([]byte(name))})
		if err != nil || len(left.KVs) != 2 {
			t.Errorf("%s has %d entries after %v: %v", name, len(left.KVs), failure, err)
		}
	}
}

// overloaded is a store that refuses every other range, transaction and watch stream.
type overloaded struct {
	*kvfake.Store
	ranges, txns, watches atomic.Int64
}

func (s *overloaded) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if !req.Empty() && s.ranges.Add(1)%2 == 1 {
		return kv.RangeResponse{}, kv.ErrTooManyRequests
	}
	return s.Store.Range(ctx, req)
}

func (s *overloaded) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if s.txns.Add(1)%2 == 1 {
		return kv.TxnResponse{}, kv.ErrTooManyRequests
	}
	return s.Store.Txn(ctx, req)
}

func (s *overloaded) Watch(ctx context.Context) (kv.WatchStream, error) {
	if s.watches.Add(1)%2 == 1 {
		return nil, kv.ErrTooManyRequests
	}
	return s.Store.Watch(ctx)
}

// clientv3 repeats a get and resumes a watch, and the node repeats the requests of a lock. Only
// the caller of a write sees a refusal, by etcd's name.
func TestRefusalsAreRetried(t *testing.T) {
	client, ctx := etcdClient(t, &overloaded{Store: kvfake.New()}), t.Context()
	if _, err := client.Put(ctx, "k", "v"); !errors.Is(err, rpctypes.ErrTooManyRequests) {
		t.Errorf("a put: %v", err)
	}
	if _, err := client.Get(ctx, "k"); err != nil {
		t.Errorf("a get: %v", err)
	}
	if first := <-client.Watch(ctx, "k", clientv3.WithCreatedNotify()); first.Err() != nil {
		t.Errorf("a watch: %v", first.Err())
	}
	service := v3lockpb.NewLockClient(client.ActiveConnection())
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			lock, err := service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte("job")})
			if err == nil {
				_, err = service.Unlock(ctx, &v3lockpb.UnlockRequest{Key: lock.Key})
			}
			if err != nil {
				t.Errorf("a lock: %v", err)
			}
		})
	}
	callers.Wait()
}
