package server_test

import (
	"context"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// etcd's client gives up a lease whose renewals get no answer for its time to live. The tenant's
// node restarts during the outage.
func TestTenantRenewsWithoutTheSystemShard(t *testing.T) {
	virtual.Test(t, testTenantRenewsWithoutTheSystemShard)
}

func testTenantRenewsWithoutTheSystemShard(t *testing.T) {
	first, second := newCluster(t, "n1"), newCluster(t, "n2")
	first.config.Replicas = 1
	l := landlordOf(first.start())
	second.config.Join = []string{first.config.Peer}
	must(l.CreateTenant(t.Context(), kvjson.TenantRequest{Name: "shop", Password: "shop"}))
	second.start()
	for end := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		_, err := l.MoveShard(t.Context(), kv.ShardMove{Shard: kv.FirstTenant, From: 1, To: 2})
		shards := must(first.server.Status(t.Context())).Shards
		if !shards[len(shards)-1].ID.IsTenant() {
			break
		} else if time.Now().After(end) {
			t.Fatalf("the tenant does not move: %v", err)
		}
	}
	client := must(clientv3.New(clientv3.Config{
		Endpoints: []string{second.config.Client}, Username: "shop", Password: "shop",
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(virtual.Dial)},
	}))
	defer client.Close()
	const ttl = 15
	lease := must(client.Grant(t.Context(), ttl))
	ctx, cancel := context.WithTimeout(t.Context(), 2*auth.ViewTTL+ttl*time.Second*3/2)
	defer cancel()
	renewals := must(client.KeepAlive(ctx, lease.ID))
	first.stop()
	<-time.After(auth.ViewTTL)
	second.stop()
	second.spawn()
	for range renewals {
	}
	if ctx.Err() == nil {
		t.Error("the client has lost its lease")
	}
	ctx, cancel = context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if _, err := client.Put(ctx, "k", "v"); err == nil {
		t.Error("a put is allowed by an expired view")
	}
}
