package auth_test

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// hosting is a cluster that can have tenants. The node here has the faults of mortal.
type hosting struct {
	*cluster
	host   *fakehost.Host
	mortal *mortalHost
}

// mortalHost changes nothing once its steps are used up, and reads no record while it is cutOff.
type mortalHost struct {
	*fakehost.Host
	steps  atomic.Int64
	cutOff atomic.Bool
}

func (m *mortalHost) Record(
	ctx context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	if m.cutOff.Load() {
		return kv.Record{}, kv.ErrNoLeader
	}
	return m.Host.Record(ctx, name, known)
}

func (m *mortalHost) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	if m.steps.Add(-1) < 0 {
		return 0, kv.ErrStopped
	}
	return m.Host.ReplaceRecord(ctx, name, version, data)
}

func (m *mortalHost) RemoveTenant(ctx context.Context, id kv.ShardID) error {
	if m.steps.Add(-1) < 0 {
		return kv.ErrStopped
	}
	return m.Host.RemoveTenant(ctx, id)
}

func inHosting(t *testing.T, f func(h *hosting)) {
	synctest.Test(t, func(t *testing.T) {
		h := &hosting{host: &fakehost.Host{Store: kvfake.New()}}
		h.mortal = &mortalHost{Host: h.host}
		h.mortal.steps.Store(math.MaxInt64)
		guard := func(host auth.Host) *auth.Guard {
			policy := auth.Policy{PrefixTenants: true}
			k := auth.NewKeeper(host, slog.New(slog.DiscardHandler), policy)
			t.Cleanup(k.Close)
			return auth.NewGuard(h.host, k)
		}
		h.cluster = &cluster{t, h.host.Store, guard(h.mortal), guard(h.host)}
		h.enable()
		f(h)
	})
}

// by returns the context for one request with a user's certificate.
func (h *hosting) by(user string) context.Context {
	return auth.NewContext(h.t.Context(), auth.Credentials{CommonName: user})
}

func (h *hosting) is(err, want error) {
	h.t.Helper()
	if !errors.Is(err, want) {
		h.t.Fatalf("%v, want %v", err, want)
	}
}

func (h *hosting) create(at *auth.Guard, n auth.NewTenant) error {
	_, err := at.CreateTenant(h.by("root"), n)
	return err
}

func (h *hosting) put(user, key string) error {
	_, err := kv.Put(h.by(user), h.there, kv.PutRequest{Key: []byte(key)})
	return err
}

func (h *hosting) count(user, prefix string) int {
	h.t.Helper()
	resp, err := h.there.Range(h.by(user), kv.RangeRequest{Range: kv.PrefixRange([]byte(prefix))})
	h.is(err, nil)
	return len(resp.KVs)
}

// expectTenants checks that there are n tenants, and no other shards.
func (h *hosting) expectTenants(n int) {
	h.t.Helper()
	tables, shards, err := h.there.Tenants(h.by("root"), "")
	if err != nil || len(tables.Tenants) != n || len(shards) != n {
		h.t.Fatalf("%v, %d shards, %v; want %d", tables.Tenants, len(shards), err, n)
	}
}

func TestRequestsStayOnTheirShard(t *testing.T) {
	inHosting(t, func(h *hosting) {
		all := auth.NewPermission(kv.Range{}, auth.ReadWrite)
		h.change(auth.GrantPermission("reader", all))
		h.is(h.put("alice", "a"), nil)
		list, stream := h.by("alice"), watchA(h.t, h.there, h.by("alice"))
		defer stream.Close()
		_, err := h.there.Range(list, kv.RangeRequest{})
		h.is(err, nil)

		began := time.Now()
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"alice"}}), nil)
		if took := time.Since(began); took > 50*time.Millisecond || h.count("alice", "") != 0 {
			h.t.Fatalf("after %v alice has %d keys", took, h.count("alice", ""))
		}
		_, err = h.there.Range(list, kv.RangeRequest{})
		h.is(err, kv.ErrStopped)
		_, err = stream.Next(h.t.Context())
		h.is(err, kv.ErrInvalid)
		h.is(h.here.Change(h.by("root"), auth.GrantRole("alice", auth.Root)), kv.ErrInvalid)

		inside := watchA(h.t, h.there, h.by("alice"))
		defer inside.Close()
		h.is(h.here.DeleteTenant(h.by("root"), "t"), nil)
		_, err = inside.Next(h.t.Context())
		h.is(err, kv.ErrPermissionDenied)
		h.is(h.put("alice", "a"), kv.ErrPermissionDenied)
	})
}

func TestConcurrentTenantCommands(t *testing.T) {
	inHosting(t, func(h *hosting) {
		during := func(other func() error) auth.NewTenant {
			prepare := func(context.Context, kv.ShardID) error { return other() }
			return auth.NewTenant{Name: "t", Prepare: prepare}
		}
		remove := func() error { return h.there.DeleteTenant(h.by("root"), "t") }
		h.is(h.create(h.here, during(remove)), kv.ErrConflict)
		h.expectTenants(0)
		create := func() error { return h.create(h.there, auth.NewTenant{Name: "t"}) }
		h.is(h.create(h.here, during(create)), auth.ErrTenantExists)
		h.expectTenants(1)
		h.is(h.put("t", "a"), nil)
	})
}

// TestInterruptedTenantCommands: a node dies after each step, and another repeats the command.
func TestInterruptedTenantCommands(t *testing.T) {
	for steps := range int64(5) {
		inHosting(t, func(h *hosting) {
			try := func(tenants int, command func(*auth.Guard) error) {
				h.mortal.steps.Store(steps)
				if command(h.here) != nil {
					_ = command(h.there) // it may find the work done
				}
				<-time.After(3 * auth.ViewTTL)
				h.expectTenants(tenants)
			}
			try(1, func(g *auth.Guard) error { return h.create(g, auth.NewTenant{Name: "t"}) })
			try(0, func(g *auth.Guard) error { return g.DeleteTenant(h.by("root"), "t") })
			try(1, func(g *auth.Guard) error { return g.Change(h.by("root"), userOf("a", "/a/")) })
			h.count("a", "/a/")
			remove := auth.DeleteUser("a")
			try(0, func(g *auth.Guard) error { return g.Change(h.by("root"), remove) })
		})
	}
}

func TestDetachedDataIsKept(t *testing.T) {
	inHosting(t, func(h *hosting) {
		id, _ := h.host.AddTenant(h.t.Context(), "t", 0)
		store, _ := h.host.Tenant(h.t.Context(), id)
		_, err := kv.Put(h.t.Context(), store, kv.PutRequest{Key: []byte("a")})
		h.is(err, nil)
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), auth.ErrTenantExists)
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Adopt: true}), nil)
		if h.count("t", "") != 1 {
			h.t.Error("the key is lost")
		}
	})
}

// TestTenantsKeepTheirJWTs: a new neighbor does not make a tenant's clients sign in again.
func TestTenantsKeepTheirJWTs(t *testing.T) {
	inHosting(t, func(h *hosting) {
		tokens, err := auth.NewJWT("HS256", auth.NewTokenKey(), nil)
		h.is(err, nil)
		k := auth.NewKeeper(h.host, slog.New(slog.DiscardHandler), auth.Policy{JWT: tokens})
		defer k.Close()
		g, n := auth.NewGuard(h.host, k), auth.NewTenant{Name: "t", PasswordHash: hash(h.t, "t")}
		h.is(h.create(g, n), nil)
		token, err := k.SignIn(h.t.Context(), "t", "t")
		h.is(err, nil)
		read := func() error {
			ctx := auth.NewContext(h.t.Context(), auth.Credentials{Token: token})
			_, err := g.Range(ctx, kv.RangeRequest{})
			return err
		}
		h.is(h.create(g, auth.NewTenant{Name: "neighbor"}), nil)
		h.is(read(), nil)
		h.is(k.DeleteTenant(h.by("root"), "t"), nil)
		h.is(h.create(g, n), nil)
		h.is(read(), auth.ErrTokenRevision)
	})
}

func TestFullRecordRefusesTenants(t *testing.T) {
	inHosting(t, func(h *hosting) {
		h.is(h.create(h.here, auth.NewTenant{Name: "last"}), nil)
		h.change(auth.AddRole(strings.Repeat("x", kv.RecordBytesMax-10_000)))
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), kv.ErrInvalid)
		h.is(h.here.DeleteTenant(h.by("root"), "last"), nil)
		h.expectTenants(0)
	})
}

// A recovery has kept the shard from a restore, and the users from before it.
func TestTenantWithoutShardAdoptsOne(t *testing.T) {
	inHosting(t, func(h *hosting) {
		old, err := h.there.CreateTenant(h.by("root"), auth.NewTenant{Name: "shop"})
		h.is(err, nil)
		_, err = h.host.AddTenant(h.t.Context(), "shop", 0)
		h.is(err, nil)
		adopt := auth.NewTenant{Name: "shop", Adopt: true}
		h.is(h.create(h.there, adopt), auth.ErrTenantExists)
		h.is(h.host.RemoveTenant(h.t.Context(), old.Shard), nil)
		h.is(h.put("shop", "a"), kv.ErrTenantNotFound)
		h.is(h.create(h.there, adopt), nil)
		h.is(h.put("shop", "a"), nil)
		h.expectTenants(1)
	})
}

func TestTenantLeavesRevisionsForItsRestore(t *testing.T) {
	inHosting(t, func(h *hosting) {
		h.is(h.create(h.there, auth.NewTenant{Name: "shop"}), nil)
		_, err := h.there.BumpRevision(h.by("shop"), kv.BumpMax)
		h.is(err, kv.ErrInvalid)
		_, err = h.there.BumpRevision(h.by("shop"), kv.BumpMax/2)
		h.is(err, nil)
	})
}
