package node

import (
	"errors"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestFullNodeStopsOnlyItsShards(t *testing.T) {
	t.Parallel()
	c := newTenantCluster(t, 4, DurabilityMemory)
	n := c.nodes[0]
	id := addTenant(t, n, 0)
	tenant := tenantOn(t, n, id)
	for node := range kv.NodeID(4) {
		full, m := kv.Alarm{Node: node + 1, Kind: kv.AlarmNoSpace}, n.shards.Map()
		if _, err := n.RaiseAlarm(t.Context(), full); err != nil {
			t.Fatal(err)
		}
		for shard, s := range map[kv.ShardID]kv.Store{id: tenant, m.Locate(nil).ID: n} {
			_, err := kv.Put(t.Context(), s, kv.PutRequest{Key: []byte("k")})
			if errors.Is(err, kv.ErrNoSpace) != slices.Contains(m.Shard(shard).Nodes, full.Node) {
				t.Errorf("with %v, a put on %v: %v", full, m.Shard(shard).Nodes, err)
			}
		}
		stopsAll := slices.Contains(m.Shard(id).Nodes, full.Node) &&
			slices.Contains(m.Shards[0].Nodes, full.Node)
		if st, err := n.Status(t.Context()); err != nil || st.PartlyFull == stopsAll {
			t.Errorf("with %v, partly full is %t, %v", full, st.PartlyFull, err)
		}
		seen, err := tenant.Alarms(t.Context())
		if slices.Contains(seen, full) != slices.Contains(m.Shard(id).Nodes, full.Node) {
			t.Errorf("with %v, a tenant on %v sees %v, %v", full, m.Shard(id).Nodes, seen, err)
		}
		if _, err := n.ClearAlarm(t.Context(), full); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLeasesCountAgainstTheQuota(t *testing.T) {
	t.Parallel()
	n := newTenantCluster(t, 1, DurabilityMemory).nodes[0]
	tenant := tenantOn(t, n, addTenant(t, n, 6400))
	for i := range 101 {
		_, err := tenant.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 1000})
		if errors.Is(err, kv.ErrNoSpace) != (i == 100) {
			t.Fatalf("after %d leases: %v", i, err)
		}
	}
}
