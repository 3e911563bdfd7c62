package node

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestTenantRefusesLongKey(t *testing.T) {
	t.Parallel()
	n := newTenantCluster(t, 1, DurabilityMemory).nodes[0]
	put := kv.PutRequest{Key: make([]byte, kv.ShortKeyBytes+1)}
	_, err := kv.Put(t.Context(), tenantOn(t, n, addTenant(t, n, 0)), put)
	if !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the put gives %v", err)
	}
}

func TestLongestKeyGoesByMemory(t *testing.T) {
	for memory, longest := range map[int64]int{
		32 << 20: kv.ShortKeyBytes, 192 << 20: 192 << 10, 3 << 30: 3 << 20,
	} {
		var l longKeys
		fits, over := l.admit(longest, 0, memory), l.admit(longest+1, 0, memory)
		if fits != nil || !errors.Is(over, kv.ErrInvalid) {
			t.Errorf("with %d bytes of memory: %v, and for a longer key: %v", memory, fits, over)
		}
	}
}

// All nodes refuse long keys while one is full of them, also a node that stores none.
func TestLongKeysFillTheirShare(t *testing.T) {
	t.Parallel()
	hooks := steady
	hooks.boundsBytesMax = longKeyBytes
	c := newClusterOf(t, 2, Cluster{Replicas: 1}, Config{Durability: DurabilityOS, hooks: hooks})
	c.awaitAll()
	long := kv.PutRequest{Key: bytes.Repeat([]byte("z"), 2*longKeyBytes), Value: []byte("v")}
	c.put(0, string(long.Key), "v")
	// Where tables end is up to the engine, but a key above all others ends one.
	e := c.nodes[0].engine
	b := e.NewBatch()
	if err := errors.Join(b.Set(long.Key, nil), b.Commit(), e.Flush()); err != nil {
		t.Fatal(err)
	}
	for i, n := range c.nodes {
		c.await("a refusal", func() error {
			_, err := kv.Put(t.Context(), n, long)
			if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "no memory") {
				return fmt.Errorf("node %d answers %v", i, err)
			}
			return nil
		})
		c.put(i, strings.Repeat("k", longKeyBytes), "v")
		if got := c.get(i, string(long.Key)); got != "v" {
			t.Errorf("the long key has the value %q", got)
		}
	}
}
