package auth_test

import (
	"context"
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
)

// laggingNode has a replica that has not applied any key of a lease.
type laggingNode struct{ *kvfake.Store }

func (laggingNode) LocalLeaseKeys(context.Context, kv.LeaseID) ([][]byte, bool) { return nil, true }

func TestLaggingReplicaOpensNoLeaseOfOthers(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.enable()
		c.putWithLease([]byte("secret"), 7)
		g := auth.NewGuard(laggingNode{c.store}, c.here.Keeper)
		_, err := g.LeaseKeepAlive(as(c.t.Context(), "alice"), 7)
		if !errors.Is(err, kv.ErrPermissionDenied) {
			c.t.Errorf("alice renews the lease: %v", err)
		}
	})
}
