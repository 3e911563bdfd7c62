package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// remoteRecords are records that are sometimes out of reach. The stored copy is from
// before authentication was enabled.
type remoteRecords struct {
	*kvfake.Store
	cut atomic.Bool
}

func (r *remoteRecords) LocalRecord(kv.RecordName) (kv.Record, bool) { return kv.Record{}, true }

func (r *remoteRecords) Record(
	ctx context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	if r.cut.Load() {
		return kv.Record{}, kv.ErrNotReady
	}
	return r.Store.Record(ctx, name, known)
}

// TestCutOff: a node that can't read the users and roles accepts nobody by old ones. It
// neither uses its stored copy from before a restart, nor sends events on a watch that
// may be forbidden by now.
func TestCutOff(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		c.enable()
		c.change(auth.GrantPermission("reader", auth.Permission{Key: []byte("a")}))
		records := &remoteRecords{Store: c.store}
		records.cut.Store(true)
		keeper := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{})
		defer keeper.Close()
		guard := auth.NewGuard(c.store, keeper)
		synctest.Wait()
		read := func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := guard.Range(ctx, kv.RangeRequest{Range: kv.PointRange([]byte("a"))})
			return err
		}
		if read(t.Context()) == nil {
			t.Error("a stranger reads after a restart")
		}
		records.cut.Store(false)
		alice := as(t.Context(), "alice")
		if err := read(alice); err != nil {
			t.Fatal(err)
		}
		stream := watchA(t, guard, alice)
		defer stream.Close()
		records.cut.Store(true)
		c.change(auth.RevokePermission("reader", []byte("a"), nil))
		if err := read(alice); err == nil {
			t.Error("a node that is cut off grants what was taken away")
		}
		if _, err := kv.Put(t.Context(), c.store, kv.PutRequest{Key: []byte("a")}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if resp, err := stream.Next(ctx); err == nil {
			t.Errorf("a node that is cut off sends %v", resp)
		}
		records.cut.Store(false)
		if resp, err := stream.Next(t.Context()); !errors.Is(err, kv.ErrPermissionDenied) {
			t.Errorf("the watch goes on: %v, %v", resp, err)
		}
	})
}

// TestNewLeader: who signs in while the system shard has no leader waits for the next one.
func TestNewLeader(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		c.enable()
		records := &remoteRecords{Store: c.store}
		keeper := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{BcryptCost: 4})
		defer keeper.Close()
		synctest.Wait()
		records.cut.Store(true)
		time.AfterFunc(3*time.Second, func() { records.cut.Store(false) })
		if _, err := keeper.SignIn(t.Context(), "alice", "guess"); !errors.Is(err, auth.ErrSignIn) {
			t.Errorf("a wrong password: %v", err)
		}
	})
}

// A node that is cut off issues a token that shows its status, and outlasts no revocation.
func TestSignInWithoutQuorum(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		c.enable()
		records := &remoteRecords{Store: c.store}
		keeper := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{BcryptCost: 4})
		defer keeper.Close()
		guard := auth.NewGuard(c.store, keeper)
		synctest.Wait()
		records.cut.Store(true)
		c.change(auth.DeleteUser("alice"))
		if _, err := keeper.SignIn(t.Context(), "alice", "guess"); !errors.Is(err, kv.ErrNotReady) {
			t.Errorf("a wrong password: %v", err)
		}
		begin := time.Now()
		token, err := keeper.SignIn(t.Context(), "alice", "alice")
		if err != nil || time.Since(begin) > time.Second {
			t.Fatalf("after %v: %v", time.Since(begin), err)
		}
		alice := auth.NewContext(t.Context(), auth.Credentials{Token: token})
		if _, err := guard.Statuses(alice); err != nil {
			t.Error(err)
		}
		records.cut.Store(false)
		if err := guard.RequireUser(alice); !errors.Is(err, auth.ErrToken) {
			t.Errorf("the token of a deleted user: %v", err)
		}
	})
}

// delayedStore calls meanwhile before each range and transaction.
type delayedStore struct {
	*kvfake.Store
	meanwhile func()
}

func (s delayedStore) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	s.meanwhile()
	return s.Store.Range(ctx, req)
}

func (s delayedStore) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	s.meanwhile()
	return s.Store.Txn(ctx, req)
}

// A read that was allowed, and has waited since, returns nothing after a revocation. Other changes
// don't make it fail.
func TestRevokedWhileReadWaits(t *testing.T) {
	read := kv.RangeRequest{Range: kv.PointRange([]byte("a"))}
	for name, call := range map[string]func(context.Context, kv.Store) error{
		"range": func(ctx context.Context, s kv.Store) error {
			_, err := s.Range(ctx, read)
			return err
		},
		"txn": func(ctx context.Context, s kv.Store) error {
			_, err := s.Txn(ctx, kv.TxnRequest{Success: []kv.Op{{Range: &read}}})
			return err
		},
	} {
		inCluster(t, func(c *cluster) {
			c.enable()
			c.change(auth.GrantPermission("reader", auth.Permission{Key: []byte("a")}))
			change, alice := auth.AddRole("other"), as(c.t.Context(), "alice")
			delayed := delayedStore{c.store, func() { c.change(change) }}
			guard := auth.NewGuard(delayed, c.there.Keeper)
			if err := call(alice, guard); err != nil {
				c.t.Errorf("%s beside a new role: %v", name, err)
			}
			change = auth.RevokePermission("reader", []byte("a"), nil)
			if err := call(alice, guard); !errors.Is(err, kv.ErrPermissionDenied) {
				c.t.Errorf("%s beside a revocation: %v", name, err)
			}
		})
	}
}

// closingStore calls onClose whenever one of its watch streams is closed.
type closingStore struct {
	*kvfake.Store
	onClose func()
}

type closingStream struct {
	kv.WatchStream
	store *closingStore
}

func (s *closingStore) Watch(ctx context.Context) (kv.WatchStream, error) {
	stream, err := s.Store.Watch(ctx)
	return closingStream{stream, s}, err
}

func (s closingStream) Close() {
	s.store.onClose()
	s.WatchStream.Close()
}

// TestWatchesEndBeforeTheNodeServesAgain: watches hold their events while the node is cut off.
// Those that were forbidden meanwhile must end before the node lets anything through again.
func TestWatchesEndBeforeTheNodeServesAgain(t *testing.T) {
	inCluster(t, func(c *cluster) {
		t := c.t
		c.enable()
		c.change(auth.GrantPermission("reader", auth.Permission{Key: []byte("a")}))
		records, store := &remoteRecords{Store: c.store}, &closingStore{Store: c.store}
		keeper := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{})
		defer keeper.Close()
		guard := auth.NewGuard(store, keeper)
		served := make(chan error, 1)
		store.onClose = func() {
			ctx, cancel := context.WithCancel(as(t.Context(), "root"))
			cancel()
			served <- guard.RequireUser(ctx)
		}
		watchA(t, guard, as(t.Context(), "alice"))
		if err := guard.RequireUser(as(t.Context(), "root")); err != nil {
			t.Fatal(err)
		}
		records.cut.Store(true)
		c.change(auth.RevokeRole("alice", "reader"))
		records.cut.Store(false)
		if <-served == nil {
			t.Error("the node serves, and a forbidden watch is still open")
		}
	})
}

// memberRecords are those of a node that knows its cluster.
type memberRecords struct {
	*kvfake.Store
	alone bool
}

func (r memberRecords) IsAlone(context.Context) bool { return r.alone }

func TestRevocationWaitsOnlyForOtherNodes(t *testing.T) {
	for _, alone := range []bool{true, false} {
		inCluster(t, func(c *cluster) {
			t := c.t
			c.enable()
			records := memberRecords{c.store, alone}
			keeper := auth.NewKeeper(records, slog.New(slog.DiscardHandler), auth.Policy{})
			defer keeper.Close()
			began := time.Now()
			err := keeper.Change(auth.AsNode(t.Context()), auth.DeleteUser("alice"))
			if took := time.Since(began); err != nil || (took == 0) != alone {
				t.Errorf("alone is %v: %v after %v", alone, err, took)
			}
			if keeper.RequireUser(as(t.Context(), "alice")) == nil {
				t.Errorf("alone is %v: the deleted user is accepted", alone)
			}
		})
	}
}
