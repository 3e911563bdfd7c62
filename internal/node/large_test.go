package node

import (
	"bytes"
	"testing"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestTransactionDeletesMoreThanItCanList(t *testing.T) {
	t.Parallel()
	cfg := Config{Durability: DurabilityMemory, hooks: steady}
	cfg.hooks.bounds = replica.DefaultBounds()
	cfg.hooks.bounds.AnswerBytesMax = 10_000
	c := newClusterOf(t, 1, Cluster{}, cfg)
	c.awaitAll()
	n := c.nodes[0]
	for _, letter := range []byte("abc") {
		c.put(0, string(bytes.Repeat([]byte{letter}, 5000)), "")
	}
	resp, err := n.Txn(t.Context(), kv.TxnRequest{
		Compares: []kv.Compare{{Key: []byte("none"), Target: kv.CompareVersion}},
		Success:  []kv.Op{{Delete: &kv.DeleteRequest{}}},
	})
	if err != nil || resp.Results[0].Delete.Deleted != 3 {
		t.Fatalf("%+v, %v", resp, err)
	}
}
