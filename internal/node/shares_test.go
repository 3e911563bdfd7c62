package node

import (
	"errors"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestCallersAtDifferentNodesTakeTurns(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	for _, n := range c.nodes {
		n.Ledger().Update(map[string]kv.Share{"a": {}, "b": {}}, nil, false)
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
