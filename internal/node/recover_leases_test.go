package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// The leases of TestRecoveryRepairsLeases, by what the system shard loses of them.
const (
	wholeLease kv.LeaseID = iota + 1
	leaseWithoutShards
	leaseWithoutRecord
	// idleLease has no record either, and no keys. Shard 1 knows it from a later term.
	idleLease
)

// TestRecoveryRepairsLeases: the recovered system shard is behind the others. Keys end with their
// leases all the same, and no others do.
func TestRecoveryRepairsLeases(t *testing.T) {
	t.Parallel()
	for name, recoverLast := range map[string]func(c *testCluster){
		"lost": func(c *testCluster) { c.recoverShards(2, Loss{Nodes: []string{"n1", "n2"}}) },
		"alone": func(c *testCluster) {
			if _, err := Recover(c.configs[2].Dir); err != nil {
				c.t.Fatal(err)
			}
			c.start(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newClusterOf(t, 3, Cluster{Shards: 2, SplitAt: [][]byte{[]byte("m")}},
				Config{Durability: DurabilityOS})
			c.awaitAll()
			c.putWithLeases()
			c.awaitApplied()
			for i := range c.nodes {
				c.stop(i)
			}
			forgetLeases(t, c.configs[2].Dir)
			recoverLast(c)
			c.await("the repair", func() error {
				_, err := c.nodes[2].engine.Get(leaseRepairKey())
				if !errors.Is(err, engine.ErrNotFound) {
					return fmt.Errorf("the mark is left: %v", err)
				}
				return nil
			})
			c.wantLeased(wholeLease, leaseWithoutShards, wholeLease, leaseWithoutShards)
			if _, err := c.nodes[2].LeaseRevoke(t.Context(), leaseWithoutShards); err != nil {
				t.Fatal(err)
			}
			c.wantLeased(wholeLease, wholeLease)
			put := kv.PutRequest{Key: []byte("b"), Lease: idleLease}
			_, err := kv.Put(t.Context(), c.nodes[2], put)
			if !errors.Is(err, kv.ErrLeaseNotFound) {
				t.Errorf("a put with a lease that is gone: %v", err)
			}
			list, err := c.nodes[2].Leases(t.Context())
			if err != nil || !slices.Equal(list.IDs, []kv.LeaseID{wholeLease}) {
				t.Errorf("the leases are %v, %v", list.IDs, err)
			}
		})
	}
}

// putWithLeases gives each lease a key in both shards. Those of idleLease leave it again.
func (c *testCluster) putWithLeases() {
	c.t.Helper()
	for id := wholeLease; id <= idleLease; id++ {
		_, err := c.nodes[0].LeaseGrant(c.t.Context(), kv.LeaseGrantRequest{ID: id, TTL: 3600})
		for _, prefix := range []string{"b", "z"} {
			put := kv.PutRequest{Key: fmt.Append(nil, prefix, int(id)), Lease: id}
			_, failure := kv.Put(c.t.Context(), c.nodes[0], put)
			if err = errors.Join(err, failure); id == idleLease {
				_, failure = kv.Put(c.t.Context(), c.nodes[0], kv.PutRequest{Key: put.Key})
			}
			err = errors.Join(err, failure)
		}
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

// wantLeased checks the leases of the keys that have one, in the order of the keys.
func (c *testCluster) wantLeased(want ...kv.LeaseID) {
	c.t.Helper()
	var got []kv.LeaseID
	for _, key := range c.all(2) {
		if key.Lease != 0 {
			got = append(got, key.Lease)
		}
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("the keys have the leases %v, want %v", got, want)
	}
}

// forgetLeases changes the system shard of a stopped node as if it had missed some entries.
func forgetLeases(t *testing.T, dir string) {
	t.Helper()
	desc, err := readDescription(vfs.Default, dir)
	if err != nil {
		t.Fatal(err)
	}
	d := &directory{path: dir, fs: vfs.Default, desc: *desc}
	err = d.withEngine(engine.Options{}, func(e engine.Engine) error {
		key, b := keyspace.LeaseMetaKey(nil, kv.SystemShard, leaseWithoutShards), e.NewBatch()
		value, errGet := e.Get(key)
		record, err := keyspace.ParseLeaseRecord(value)
		record.Shards = nil
		later := keyspace.AppendLeaseState(nil, keyspace.LeaseState{GrantID: 1000 << 32})
		return errors.Join(errGet, err, b.Set(key, keyspace.AppendLeaseRecord(nil, record)),
			b.Delete(keyspace.LeaseMetaKey(nil, kv.SystemShard, leaseWithoutRecord)),
			b.Delete(keyspace.LeaseMetaKey(nil, kv.SystemShard, idleLease)),
			b.Set(keyspace.LeaseMetaKey(nil, 1, idleLease), later), b.Commit())
	})
	if err != nil {
		t.Fatal(err)
	}
}
