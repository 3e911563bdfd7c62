package etcdtest_test

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/testing/etcdtest"
	"github.com/miruvor/miruvor/internal/testing/etcdtest/cluster"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// aboutTheCluster has the scripts that change the cluster, or expect no authentication.
var aboutTheCluster = []string{"auth", "auth_enabled", "cluster", "fresh", "jwt", "jwt_public"}

// TestConformanceInTenants replays each script in a tenant of one cluster, beside a busy tenant.
func TestConformanceInTenants(t *testing.T) {
	suite.SkipUnlessLong(t)
	edges, err := etcdtest.Edges()
	walks, err2 := etcdtest.Walks()
	c, err3 := cluster.Start(t.Context(), 1, nil, auth.Policy{BcryptCost: auth.BcryptCostMin})
	if err := errors.Join(err, err2, err3); err != nil {
		t.Fatal(err)
	}
	var busy sync.WaitGroup
	t.Cleanup(func() {
		busy.Wait()
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	connect := func(t *testing.T, name string) *grpc.ClientConn {
		conn, err := c.NewTenant(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return conn
	}
	neighbor := pb.NewKVClient(connect(t, "busy"))
	busy.Go(func() {
		if err := putAndCompact(t.Context(), neighbor); t.Context().Err() == nil {
			t.Errorf("the busy tenant: %v", err)
		}
	})
	for _, s := range slices.Concat(edges, walks[:2]) {
		name, _, _ := strings.Cut(path.Base(s.Name), ".")
		if strings.Contains(s.Name, *only) && !slices.Contains(aboutTheCluster, name) {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				replayOn(t, connect(t, name), s)
			})
		}
	}
}

// putAndCompact runs until a call fails, or the tenant's revisions have a gap.
func putAndCompact(ctx context.Context, client pb.KVClient) error {
	for next := int64(2); ; next++ {
		resp, err := client.Put(ctx, &pb.PutRequest{Key: []byte("a")})
		if err != nil || resp.Header.Revision != next {
			return errors.Join(err, fmt.Errorf("%v instead of revision %d", resp, next))
		}
		if _, err := client.Compact(ctx, &pb.CompactionRequest{Revision: next}); err != nil {
			return err
		}
		<-time.After(2 * time.Millisecond)
	}
}
