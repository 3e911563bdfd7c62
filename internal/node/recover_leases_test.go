package node

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// The leases of TestRecoveryRepairsLeases, by what the system shard loses of them.
const (
	wholeLease kv.LeaseID = iota + 1
	leaseWithoutShards
	leaseWithoutRecord
	// leaseWithoutState has no record either. Shard 1 may have nothing of it but a key.
	leaseWithoutState
	// closedLease has lost that its revocation had begun. Shard 1 has closed it.
	closedLease
	// idleLease has no record either, and no keys. Shard 1 knows it from a later term.
	idleLease
)

// TestRecoveryRepairsLeases: the recovered system shard is behind the others. Keys end with their
// leases all the same, and no others do.
func TestRecoveryRepairsLeases(t *testing.T) {
	t.Parallel()
	for name, recoverLast := range map[string]func(c *testCluster){
		"lost": func(c *testCluster) {
			c.recoverShards(2, repair.Loss{Nodes: []string{"n1", "n2"}})
		},
		"alone": func(c *testCluster) {
			changeEngine(c.t, c.configs[2].Dir, func(_ engine.Engine, b engine.Batch) error {
				return b.Delete(keyspace.LeaseMetaKey(nil, 1, leaseWithoutState))
			})
			if _, err := repair.Recover(c.configs[2].Dir); err != nil {
				c.t.Fatal(err)
			}
			c.start(2)
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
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
			c.await("the node's repair", func() error {
				resp, err := c.nodes[2].Range(t.Context(), kv.RangeRequest{})
				isLeft := func(key kv.KeyValue) bool { return key.Lease == leaseWithoutState }
				if err == nil && slices.ContainsFunc(resp.KVs, isLeft) {
					err = errors.New("a key without a lease is left")
				}
				return err
			})
			// Once a second repair has ended, the node's own has nothing left to change.
			c.await("the end of the repair", (&LeaseRepair{Ask: c.nodes[2].askForRepair}).Run)
			alive := []kv.LeaseID{wholeLease, leaseWithoutShards, closedLease}
			c.wantLeased(slices.Repeat(alive, 2)...)
			put := kv.PutRequest{Key: []byte("b"), Lease: closedLease}
			if _, err := kv.Put(t.Context(), c.nodes[2], put); err != nil {
				t.Errorf("a put with a lease that is alive: %v", err)
			}
			for _, id := range alive[1:] {
				if _, err := c.nodes[2].LeaseRevoke(t.Context(), id); err != nil {
					t.Fatal(err)
				}
			}
			c.wantLeased(wholeLease, wholeLease)
			put.Lease = idleLease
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
	changeEngine(t, dir, func(e engine.Engine, b engine.Batch) error {
		key := func(shard kv.ShardID, id kv.LeaseID) []byte {
			return keyspace.LeaseMetaKey(nil, shard, id)
		}
		value, errGet := e.Get(key(kv.SystemShard, leaseWithoutShards))
		record, err := keyspace.ParseLeaseRecord(value)
		record.Shards = nil
		later := keyspace.LeaseState{GrantID: 1000 << 32}
		value, errClosed := e.Get(key(1, closedLease))
		closed, errState := keyspace.ParseLeaseState(value)
		closed.Closing = true
		return errors.Join(errGet, err, errClosed, errState,
			b.Set(key(kv.SystemShard, leaseWithoutShards), keyspace.AppendLeaseRecord(nil, record)),
			b.Delete(key(kv.SystemShard, leaseWithoutRecord)),
			b.Delete(key(kv.SystemShard, leaseWithoutState)),
			b.Set(key(1, closedLease), keyspace.AppendLeaseState(nil, closed)),
			b.Delete(key(kv.SystemShard, idleLease)),
			b.Set(key(1, idleLease), keyspace.AppendLeaseState(nil, later)))
	})
}
