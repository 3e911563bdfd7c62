package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// slowListing takes three seconds to list the keys of a lease.
type slowListing struct {
	*kvfake.Store
	listings atomic.Int64
	// tooLarge makes it fail, as it does for very many keys.
	tooLarge atomic.Bool
}

func (s *slowListing) LeaseTimeToLive(
	ctx context.Context, id kv.LeaseID, keys bool,
) (kv.Lease, error) {
	s.listings.Add(1)
	<-time.After(3 * time.Second)
	if s.tooLarge.Load() {
		return kv.Lease{}, kv.ErrTooLarge
	}
	return s.Store.LeaseTimeToLive(ctx, id, keys)
}

func TestPutsShareTheCheckOfALease(t *testing.T) {
	for end, want := range map[string]int64{"b": 1, "\x00": 0} {
		inCluster(t, func(c *cluster) {
			c.enable()
			c.change(auth.GrantPermission("reader", auth.Permission{
				Access: auth.Write, Key: []byte{0}, RangeEnd: []byte(end),
			}))
			c.putWithLease([]byte("a"), 7)
			store := &slowListing{Store: c.store}
			keeper := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{})
			defer keeper.Close()
			g := auth.NewGuard(store, keeper)
			synctest.Wait()
			var puts sync.WaitGroup
			for range 10 {
				puts.Go(func() {
					put := kv.PutRequest{Key: []byte("a"), Lease: 7}
					if _, err := kv.Put(as(c.t.Context(), "alice"), g, put); err != nil {
						t.Error(err)
					}
				})
			}
			if puts.Wait(); store.listings.Load() != want {
				t.Errorf("with keys up to %q: %d listings", end, store.listings.Load())
			}
		})
	}
}

func TestADeniedCheckOfALeaseLetsNoWaitingPutThrough(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.enable()
		c.change(auth.GrantPermission("reader", auth.Permission{
			Access: auth.Write, Key: []byte{0}, RangeEnd: []byte("b"),
		}))
		c.putWithLease([]byte("z"), 7)
		store := &slowListing{Store: c.store}
		keeper := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{})
		defer keeper.Close()
		g := auth.NewGuard(store, keeper)
		synctest.Wait()
		var puts sync.WaitGroup
		for range 10 {
			puts.Go(func() {
				put := kv.PutRequest{Key: []byte("a"), Lease: 7}
				_, err := kv.Put(as(c.t.Context(), "alice"), g, put)
				if err == nil || !strings.Contains(err.Error(), "has keys of others") {
					t.Errorf("a put with a lease that has another's key: %v", err)
				}
			})
		}
		puts.Wait()
	})
}

// The lease's shard is slow, or has no leader. A user who was checked before keeps the lease
// alive, also after a change of other users, until the user loses rights.
func TestKeepAliveDoesNotWaitForTheKeys(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.enable()
		write := auth.Permission{Access: auth.Write, Key: []byte("a")}
		c.change(auth.GrantPermission("reader", write))
		c.putWithLease([]byte("a"), 7)
		store := &slowListing{Store: c.store}
		keeper := auth.NewKeeper(store, slog.New(slog.DiscardHandler), auth.Policy{})
		defer keeper.Close()
		g := auth.NewGuard(store, keeper)
		renew := func() (time.Duration, error) {
			began := time.Now()
			_, err := g.LeaseKeepAlive(as(c.t.Context(), "alice"), 7)
			took := time.Since(began)
			<-time.After(5 * time.Second)
			return took, err
		}
		if took, err := renew(); err != nil || took < 3*time.Second {
			t.Fatalf("the first took %v: %v", took, err)
		}
		c.change(auth.AddRole("other"))
		if took, err := renew(); err != nil || took > time.Second {
			t.Errorf("the second took %v: %v", took, err)
		}
		store.tooLarge.Store(true)
		_, _ = renew() // starts the check
		if _, err := renew(); !errors.Is(err, kv.ErrTooLarge) {
			t.Errorf("with too many keys: %v", err)
		}
		store.tooLarge.Store(false)
		if _, err := renew(); err != nil {
			t.Errorf("with few keys again: %v", err)
		}
		c.change(auth.RevokeRole("alice", "reader"))
		if _, err := renew(); !errors.Is(err, kv.ErrPermissionDenied) {
			t.Errorf("without the role: %v", err)
		}
	})
}
