package expiring_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/expiring"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

func TestPut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, store := t.Context(), kvfake.New()
		put := func(ttl int64, holds bool) kv.LeaseID {
			req := &kv.PutRequest{Key: []byte("k")}
			if err := expiring.Put(ctx, store, req, ttl, func() (_ bool, err error) {
				if holds {
					_, err = store.Txn(ctx, kv.TxnRequest{Success: []kv.Op{{Put: req}}})
				}
				return holds, err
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
		first := put(60, true)
		time.Sleep(20 * time.Second)
		put(60, false)
		wantLeft("after a refused put", first, 40)
		if put(60, true) != first {
			t.Error("the same time to live got another lease")
		}
		wantLeft("after a put", first, 60)
		second := put(30, true)
		wantLeft("after a put with another time", first, 60)
		time.Sleep(20 * time.Second)
		wantLeft("in place of a lease that is about to expire", put(30, true), 30)
		wantLeft("that lease", second, 10)
	})
}
