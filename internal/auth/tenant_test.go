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
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/meter"
)

// hostCluster is a cluster that can have tenants. The node here has the faults of mortal.
type hostCluster struct {
	*cluster
	host   *fakehost.Host
	mortal *mortalHost
}

// mortalHost changes nothing once its steps are used up, and reads no record while it is cutOff.
type mortalHost struct {
	*fakehost.Host
	steps  atomic.Int64
	cutOff atomic.Bool
	// apart makes it hear no other node, and no other node hear it.
	apart atomic.Bool
	own   fakehost.Host
	// A leaderless first tenant takes no fence.
	leaderless atomic.Bool
	// replacing gets each record before it is written, unless it is nil.
	replacing atomic.Pointer[func(data []byte)]
	// rolling means that some node runs the previous release.
	rolling atomic.Bool
}

func (m *mortalHost) Level() wire.Level {
	if m.rolling.Load() {
		return feature.Previous
	}
	return feature.Current
}

func (m *mortalHost) Fence(_ context.Context, shard kv.ShardID, _ wire.Fence) error {
	if m.leaderless.Load() && shard == kv.FirstTenant {
		return kv.ErrNoLeader
	}
	return nil
}

// Standing leaves the leader's work to the other node.
func (*mortalHost) Standing() kv.Standing { return kv.Standing{Node: 2, Leader: 1} }

func (m *mortalHost) Record(
	ctx context.Context, name kv.RecordName, known uint64,
) (kv.Record, error) {
	if m.cutOff.Load() {
		return kv.Record{}, kv.ErrNoLeader
	}
	return m.Host.Record(ctx, name, known)
}

func (m *mortalHost) Answer(topic string, f func([]byte) []byte) {
	m.Host.Answer(topic, func(query []byte) []byte {
		if m.apart.Load() {
			return nil
		}
		return f(query)
	})
	m.own.Answer(topic, f)
}

func (m *mortalHost) AskAll(ctx context.Context, topic string, query []byte) []meter.Answer {
	if m.apart.Load() {
		return m.own.AskAll(ctx, topic, query)
	}
	return m.Host.AskAll(ctx, topic, query)
}

func (m *mortalHost) ReplaceRecord(
	ctx context.Context, name kv.RecordName, version uint64, data []byte,
) (uint64, error) {
	if m.steps.Add(-1) < 0 {
		return 0, kv.ErrStopped
	}
	if f := m.replacing.Load(); f != nil {
		(*f)(data)
	}
	return m.Host.ReplaceRecord(ctx, name, version, data)
}

func (m *mortalHost) ChangeMap(ctx context.Context, c tenancy.Command) error {
	if m.steps.Add(-1) < 0 {
		return kv.ErrStopped
	}
	return m.Host.ChangeMap(ctx, c)
}

func inHosting(t *testing.T, f func(h *hostCluster)) {
	synctest.Test(t, func(t *testing.T) {
		h := &hostCluster{host: &fakehost.Host{Store: kvfake.New()}}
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
func (h *hostCluster) by(user string) context.Context {
	return auth.NewContext(h.t.Context(), auth.Credentials{CommonName: user})
}

func (h *hostCluster) is(err, want error) {
	h.t.Helper()
	if !errors.Is(err, want) {
		h.t.Fatalf("%v, want %v", err, want)
	}
}

func (h *hostCluster) create(at *auth.Guard, n auth.NewTenant) error {
	_, err := at.CreateTenant(h.by("root"), n)
	return err
}

func (h *hostCluster) put(user, key string) error {
	_, err := kv.Put(h.by(user), h.there, kv.PutRequest{Key: []byte(key)})
	return err
}

func (h *hostCluster) count(user, prefix string) int {
	h.t.Helper()
	resp, err := h.there.Range(h.by(user), kv.RangeRequest{Range: kv.PrefixRange([]byte(prefix))})
	h.is(err, nil)
	return len(resp.KVs)
}

// expectTenants checks that there are n tenants, and no other shards.
func (h *hostCluster) expectTenants(n int) {
	h.t.Helper()
	tables, shards, err := h.there.Tenants(h.by("root"), "")
	if err != nil || len(tables.Tenants) != n || len(shards) != n {
		h.t.Fatalf("%v, %d shards, %v; want %d", tables.Tenants, len(shards), err, n)
	}
}

func TestRequestsStayOnTheirShard(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		all := auth.NewPermission(kv.Range{}, auth.ReadWrite)
		h.change(auth.GrantPermission("reader", all))
		list, stream := h.by("alice"), watchA(h.t, h.there, h.by("alice"))
		defer stream.Close()
		_, err := h.there.Range(list, kv.RangeRequest{})
		h.is(err, nil)

		began := time.Now()
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"alice"}}), nil)
		h.is(h.put("root", "a"), nil)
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
	inHosting(t, func(h *hostCluster) {
		during := func(other func() error) auth.NewTenant {
			prepare := func(context.Context, kv.ShardID) error { return other() }
			return auth.NewTenant{Name: "t", Prepare: prepare}
		}
		remove := func() error { return h.there.DeleteTenant(h.by("root"), "t") }
		h.is(h.create(h.here, during(remove)), kv.ErrConflict)
		h.expectTenants(0)
		create := func() error { return h.create(h.there, auth.NewTenant{Name: "t"}) }
		h.is(h.create(h.here, during(create)), kv.ErrTenantExists)
		h.expectTenants(1)
		h.is(h.put("t", "a"), nil)
	})
}

// TestInterruptedTenantCommands: a node dies after each step, and another repeats the command.
func TestInterruptedTenantCommands(t *testing.T) {
	for steps := range int64(5) {
		inHosting(t, func(h *hostCluster) {
			try := func(tenants int, command func(*auth.Guard) error) {
				h.mortal.steps.Store(steps)
				if command(h.here) != nil {
					_ = command(h.there) // it may find the work done
				}
				<-time.After(3 * auth.ViewTTL)
				h.expectTenants(tenants)
			}
			try(1, func(g *auth.Guard) error { return h.create(g, auth.NewTenant{Name: "t"}) })
			h.is(h.put("t", "a"), nil)
			try(1, h.restore)
			try(0, func(g *auth.Guard) error { return g.DeleteTenant(h.by("root"), "t") })
			try(1, func(g *auth.Guard) error { return g.Change(h.by("root"), userOf("a", "/a/")) })
			h.count("a", "/a/")
			remove := auth.DeleteUser("a")
			try(0, func(g *auth.Guard) error { return g.Change(h.by("root"), remove) })
		})
	}
}

func (h *hostCluster) restore(at *auth.Guard) error {
	old, err := h.there.TenantOf(h.by("t"))
	h.is(err, nil)
	return at.RestoreTenant(h.by("root"), auth.NewTenant{Name: "t"}, old.Shard)
}

func (h *hostCluster) addDetached(name string) kv.ShardID {
	id, err := fakehost.AddDetached(h.t.Context(), h.host, name, 0)
	h.is(err, nil)
	return id
}

func TestDetachedDataIsKept(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		id := h.addDetached("t")
		store, _ := h.host.Tenant(h.t.Context(), id)
		_, err := kv.Put(h.t.Context(), store, kv.PutRequest{Key: []byte("a")})
		h.is(err, nil)
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), kv.ErrTenantExists)
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Adopt: true}), nil)
		if h.count("t", "") != 1 {
			h.t.Error("the key is lost")
		}
	})
}

func TestDetachedShardBesideItsTenant(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		kept := placement.RecoveredName(h.addDetached("t"))
		h.is(h.here.DeleteTenant(h.by("root"), placement.RecoveredName(h.addDetached("t"))), nil)
		h.is(h.create(h.here, auth.NewTenant{Name: kept, Adopt: true}), nil)
		h.is(h.put("t", "a"), nil)
		h.expectTenants(2)
	})
}

// TestTenantsKeepTheirJWTs: a new neighbor does not make a tenant's clients sign in again.
func TestTenantsKeepTheirJWTs(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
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
	inHosting(t, func(h *hostCluster) {
		h.is(h.create(h.here, auth.NewTenant{Name: "last"}), nil)
		h.change(auth.AddRole(strings.Repeat("x", kv.RecordBytesMax-10_000)))
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), kv.ErrInvalid)
		h.is(h.here.DeleteTenant(h.by("root"), "last"), nil)
		h.expectTenants(0)
	})
}

// A recovery under 0.3.0 has kept the shard from a restore, and the users from before it.
func TestTenantWithoutShardAdoptsOne(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		old := h.addListed(auth.Tenant{Name: "shop"})
		h.addDetached("shop")
		adopt := auth.NewTenant{Name: "shop", Adopt: true}
		h.is(h.host.ChangeMap(h.t.Context(), tenancy.Discard(old)), nil)
		h.is(h.put("shop", "a"), kv.ErrTenantNotFound)
		h.is(h.create(h.there, adopt), nil)
		h.is(h.put("shop", "a"), nil)
		h.expectTenants(1)
		h.addDetached("shop")
		h.is(h.create(h.there, adopt), kv.ErrTenantExists)
	})
}

func TestTenantLeavesRevisionsForItsRestore(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.is(h.create(h.there, auth.NewTenant{Name: "shop"}), nil)
		_, err := h.there.BumpRevision(h.by("shop"), kv.BumpMax)
		h.is(err, kv.ErrInvalid)
		_, err = h.there.BumpRevision(h.by("shop"), kv.BumpMax/2)
		h.is(err, nil)
	})
}
