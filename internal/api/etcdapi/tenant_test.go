package etcdapi_test

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/api/etcdapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// frailHost is a host whose first tenant can lose its leader, and so can its system shard.
type frailHost struct {
	*fakehost.Host
	down, systemDown atomic.Bool
}

type frailSystem struct {
	leaderlessStore
	down *atomic.Bool
}

func (s frailSystem) Standing() kv.Standing {
	st := s.leaderlessStore.Standing()
	if s.down.Load() {
		st.Leader = 0
	}
	return st
}

func (h *frailHost) Tenant(ctx context.Context, id kv.ShardID) (kv.Tenant, error) {
	t, err := h.Host.Tenant(ctx, id)
	if id == kv.FirstTenant {
		t = frailTenant{t, &h.down}
	}
	return t, err
}

type frailTenant struct {
	kv.Tenant
	down *atomic.Bool
}

func (t frailTenant) Standing() kv.Standing {
	st := t.Tenant.Standing()
	if t.down.Load() {
		st.Leader = 0
	}
	return st
}

// serveTenants serves two tenants, and returns a context for each that requires a leader. The keys
// of the default tenant can't be read.
func serveTenants(t *testing.T) (_ *frailHost, _ *grpc.ClientConn, in []context.Context) {
	host, ctx := &frailHost{Host: &fakehost.Host{Store: kvfake.New()}}, auth.AsNode(t.Context())
	policy := auth.Policy{BcryptCost: auth.BcryptCostMin}
	users := auth.NewKeeper(host, slog.New(slog.DiscardHandler), policy)
	t.Cleanup(users.Close)
	hash, err := users.HashPassword(ctx, "p")
	err = errors.Join(err, users.Change(ctx, auth.All(auth.PutUser(auth.Root, nil),
		auth.GrantRole(auth.Root, auth.Root), auth.Enable(auth.NewTokenKey()))))
	for _, name := range []string{"frail", "sound"} {
		_, err2 := users.CreateTenant(ctx, auth.NewTenant{Name: name, PasswordHash: hash})
		token, err3 := users.SignIn(ctx, name, "p")
		if err := errors.Join(err, err2, err3); err != nil {
			t.Fatal(err)
		}
		in = append(in, metadata.AppendToOutgoingContext(t.Context(), "token", token,
			rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader))
	}
	guard := auth.NewGuard(frailSystem{leaderlessStore{host.Store}, &host.systemDown}, users)
	return host, serve(t, etcdapi.Options{Store: guard, Maintainer: guard, Users: users}), in
}

func TestTenantWithoutLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, conn, in := serveTenants(t)
		ended := make(chan error, len(in))
		for _, ctx := range in {
			stream, err := pb.NewWatchClient(conn).Watch(ctx)
			if err != nil {
				t.Fatal(err)
			}
			go func() { ended <- stream.RecvMsg(new(pb.WatchResponse)) }()
		}
		synctest.Wait()
		host.down.Store(true)
		<-time.After(5 * time.Second)
		if n := len(ended); n != 1 || !errors.Is(<-ended, rpctypes.ErrGRPCNoLeader) {
			t.Errorf("%d streams have ended, want one for lack of a leader", n)
		}
		for i, want := range []error{rpctypes.ErrGRPCNoLeader, nil} {
			_, err := pb.NewKVClient(conn).Put(in[i], &pb.PutRequest{Key: []byte("a")})
			if !errors.Is(err, want) {
				t.Errorf("a put of tenant %d: %v", i, err)
			}
			md, _ := metadata.FromOutgoingContext(in[i])
			md.Delete(rpctypes.MetadataRequireLeaderKey)
			ctx := metadata.NewOutgoingContext(t.Context(), md)
			st, err := pb.NewMaintenanceClient(conn).Status(ctx, &pb.StatusRequest{})
			if err != nil || (st.Leader != 0) != (want == nil) {
				t.Errorf("the status of tenant %d: %v, %v", i, st, err)
			}
		}
	})
}

// etcd's client signs in for each stream of renewals, and requires a leader for both.
func TestTenantSignsInWithoutSystemShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, conn, _ := serveTenants(t)
		host.systemDown.Store(true)
		ctx := metadata.AppendToOutgoingContext(t.Context(),
			rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
		client := pb.NewAuthClient(conn)
		_, err := client.AuthStatus(ctx, &pb.AuthStatusRequest{})
		if !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
			t.Errorf("another call that requires a leader: %v", err)
		}
		_, err = client.Authenticate(ctx, &pb.AuthenticateRequest{Name: "sound", Password: "p"})
		if err != nil {
			t.Errorf("a sign-in: %v", err)
		}
	})
}

func TestTenantListsMembersWithoutDefaultTenant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, conn, in := serveTenants(t)
		req := &pb.MemberListRequest{Linearizable: true}
		if _, err := pb.NewClusterClient(conn).MemberList(in[0], req); err != nil {
			t.Error(err)
		}
	})
}
