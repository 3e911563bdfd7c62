package expiring_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/expiring"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

func TestRefresh(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), kvfake.New()
		put := func(ttl int64) kv.LeaseID {
			req := &kv.PutRequest{Key: []byte("k")}
			if err := expiring.Refresh(ctx, store, req, ttl, func() (_ bool, err error) {
				_, err = store.Txn(ctx, kv.TxnRequest{Success: []kv.Op{{Put: req}}})
				return true, err
			}); err != nil {
				t.Fatal(err)
			}
			return req.Lease
		}
		wantLeft := func(when string, id kv.LeaseID, want int64) {
			if lease, err := store.LeaseTimeToLive(ctx, id, false); lease.TTL != want {
				t.Errorf("%s: %d s are left, want %d (%v)", when, lease.TTL, want, err)
			}
		}
		first := put(60)
		time.Sleep(20 * time.Second)
		if put(60) != first {
			t.Error("the same time to live got another lease")
		}
		wantLeft("after a put", first, 60)
		second := put(30)
		wantLeft("after a put with another time", first, 60)
		time.Sleep(20 * time.Second)
		wantLeft("in place of a lease that is about to expire", put(30), 30)
		wantLeft("that lease", second, 10)
		shared := &kv.PutRequest{Key: []byte("other"), Lease: put(30)}
		_, err := store.Txn(ctx, kv.TxnRequest{Success: []kv.Op{{Put: shared}}})
		if err != nil || put(30) == shared.Lease {
			t.Errorf("a lease with another key is renewed (%v)", err)
		}
	})
}

// noRenewals is a store whose leases have no leader.
type noRenewals struct{ kv.Store }

func (noRenewals) LeaseKeepAlive(context.Context, kv.LeaseID) (kv.Lease, error) {
	return kv.Lease{}, kv.ErrNoLeader
}

// The key is written by then, so the error must not say that nothing has happened.
func TestFailedRenewalIsUncertain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), noRenewals{kvfake.New()}
		put := func() error {
			req := &kv.PutRequest{Key: []byte("k")}
			return expiring.Refresh(ctx, store, req, 60, func() (bool, error) {
				_, err := kv.Put(ctx, store, *req)
				return true, err
			})
		}
		if err := put(); err != nil {
			t.Fatal(err)
		}
		if err := put(); !errors.Is(err, kv.ErrUncertain) || errors.Is(err, kv.ErrNoLeader) {
			t.Errorf("the second put: %v", err)
		}
	})
}
