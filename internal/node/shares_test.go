package node

import (
	"errors"
	"sync"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/admission"
)

func TestCallersAtDifferentNodesTakeTurns(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 3, Cluster{}, Config{Durability: DurabilityMemory, hooks: steady})
	c.awaitAll()
	for _, n := range c.nodes {
		n.Accounts().Update(map[string]kv.Share{"a": {}, "b": {}}, false)
	}
	n := c.nodes[0]
	if n.Accounts().Of("a").Competes() {
		t.Error("the only caller takes turns")
	}
	c.await("the first node to hear of the other caller", func() error {
		if c.nodes[1].Accounts().Of("b"); !n.Accounts().Of("a").Competes() {
			return errors.New("it has not")
		}
		return nil
	})
	ctx := admission.WithAccount(t.Context(), n.Accounts().Of("a"))
	var puts sync.WaitGroup
	for range 500 { // several windows
		puts.Go(func() {
			if _, err := kv.Put(ctx, n, kv.PutRequest{Key: []byte("a")}); err != nil {
				t.Error(err)
			}
		})
	}
	puts.Wait()

	n.topics.Delete(activeTopic) // as in an earlier release
	if err := n.CheckShares(t.Context()); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("shares beside a node that does not know them: %v", err)
	}
}
