package node

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// A caller at its limit gets leases again once its others have expired.
func TestLeasesCountForTheirCaller(t *testing.T) { virtual.Test(t, testLeasesCountForTheirCaller) }

func testLeasesCountForTheirCaller(t *testing.T) {
	c := newTenantCluster(t, 1, DurabilityMemory)
	n := c.nodes[0]
	n.ledger.SetSize(admission.Leases, 4)
	grant := func(address string) error {
		ctx := admission.WithConn(t.Context(), n.ledger.Connect(admission.Client{Address: address}))
		_, err := n.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 1})
		return err
	}
	if err := errors.Join(grant("a:1"), grant("a:2"), grant("a:3")); err != nil {
		t.Fatal(err)
	}
	if own, other := grant("a:4"), grant("b:1"); !errors.Is(own, kv.ErrTooManyRequests) ||
		other != nil {
		t.Errorf("its fourth: %v; another caller's first: %v", own, other)
	}
	c.await("a grant", func() error { return grant("a:5") })
}
