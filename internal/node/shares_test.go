package node

import (
	"errors"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestCallersAtDifferentNodesTakeTurns(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	for _, n := range c.nodes {
		n.Ledger().Update(map[string]kv.Share{"a": {}, "b": {}}, false)
	}
	n := c.nodes[0]
	if n.Ledger().Of("a").Competes() {
		t.Error("the only caller takes turns")
	}
	c.await("the first node to hear of the other caller", func() error {
		if c.nodes[1].Ledger().Of("b"); !n.Ledger().Of("a").Competes() {
			return errors.New("it has not")
		}
		return nil
	})
	ctx := admission.WithAccount(t.Context(), n.Ledger().Of("a"))
	var puts sync.WaitGroup
	for range 500 { // several windows
		puts.Go(func() {
			if _, err := kv.Put(ctx, n, kv.PutRequest{Key: []byte("a")}); err != nil {
				t.Error(err)
			}
		})
	}
	puts.Wait()
}

// A member that is down may come back with the release that founded the cluster.
func TestSharesWaitForMemberThatIsDown(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.stop(2)
	id := c.nodes[0].membership.identity()
	id.Level = feature.Level020
	if err := member.WriteIdentity(c.nodes[0].engine, id); err != nil {
		t.Fatal(err)
	}
	c.stop(0)
	c.start(0)
	c.awaitReady(0)
	if err := c.nodes[0].CheckShares(); !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("while a member is down: %v", err)
	}
	c.start(2)
	c.await("all members to tell their levels", c.nodes[0].CheckShares)
}
