package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestTenantsFollowJoinsAndDrains(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testTenantsFollowJoinsAndDrains)
}

func testTenantsFollowJoinsAndDrains(t *testing.T) {
	c := newTenantCluster(t, 3, DurabilityOS)
	var ids []kv.ShardID
	for i := range 7 {
		ids = append(ids, addTenant(t, c.nodes[0], 0))
		putInto(t, tenantOn(t, c.nodes[0], ids[i]), "k", fmt.Sprint(i))
	}
	added := c.join("n4")
	c.await("the new node's share", func() error {
		if held := len(c.status(added).Shards); held < 6 {
			return fmt.Errorf("it has %d replicas", held)
		}
		return nil
	})
	c.await("a drain", func() error {
		_, err := c.nodes[0].DrainNode(t.Context(), 2, true)
		if held := len(c.status(1).Shards); err != nil || held > 0 {
			return fmt.Errorf("%d replicas are left, %v", held, err)
		}
		return nil
	})
	for i, id := range ids {
		wantContents(t, tenantOn(t, c.nodes[added], id), fmt.Sprint("r2 k=", i))
	}
	c.checkStopped()
}

func TestTenantMetrics(t *testing.T) {
	t.Parallel()
	c := newTenantCluster(t, 1, DurabilityMemory)
	tenant := tenantOn(t, c.nodes[0], addTenant(t, c.nodes[0], 5000))
	grantAndPut(t, tenant)
	before := sum(gather(t, c.nodes[0])["miruvor_shard_revision"])
	putInto(t, tenant, "k", "v")
	large := kv.PutRequest{Key: []byte("k"), Value: make([]byte, 5000)}
	if _, err := kv.Put(t.Context(), tenant, large); !errors.Is(err, kv.ErrNoSpace) {
		t.Fatal(err)
	}
	found := gather(t, c.nodes[0])
	for name, want := range map[string]float64{
		"tenants": 1, "tenant_leading": 1, "tenant_quota_bytes": 5000, "tenant_no_space": 1,
		"tenant_leases": 1, "tenant_revision": 3, "shard_revision": before, "alarm": 0,
	} {
		if got := sum(found["miruvor_"+name]); got != want {
			t.Errorf("%s is %v, want %v", name, got, want)
		}
	}
}

func TestRemovedTenantFreesItsSpace(t *testing.T) {
	virtual.Test(t, testRemovedTenantFreesItsSpace)
}

func testRemovedTenantFreesItsSpace(t *testing.T) {
	const valueBytes, count = 64 << 10, 128
	hooks := steady
	hooks.segmentBytes = 4 * valueBytes
	c := newClusterOf(t, 1, Cluster{}, Config{Durability: DurabilityOS, hooks: hooks})
	c.awaitAll()
	n, value := c.nodes[0], make([]byte, valueBytes)
	removed, kept := addTenant(t, n, 0), tenantOn(t, n, addTenant(t, n, 0))
	for i := range count {
		_, _ = rand.Read(value)
		putInto(t, tenantOn(t, n, removed), fmt.Sprint(i), string(value))
		// Long values would share blob files, which are rewritten only after a minute.
		putInto(t, kept, fmt.Sprint(i), "v")
	}
	isFreed := func(metrics map[string]float64) error {
		if used := metrics["disk_bytes"]; used > valueBytes*count/2 {
			return fmt.Errorf("it takes %.0f bytes", used)
		}
		return nil
	}
	if isFreed(n.raftlog.Metrics()) == nil || n.engine.Flush() != nil ||
		isFreed(n.engine.Metrics()) == nil {
		t.Fatal("the values are not on disk")
	}
	if err := n.ChangeMap(t.Context(), tenancy.Discard(removed)); err != nil {
		t.Fatal(err)
	}
	c.await("the engine", func() error { return isFreed(n.engine.Metrics()) })
	c.await("the log", func() error {
		putInto(t, kept, "k", string(value[:16<<10])) // it frees segments when it begins one
		if slices.Contains(n.raftlog.Groups(), removed) {
			return errors.New("it has the tenant")
		}
		return isFreed(n.raftlog.Metrics())
	})
	c.checkStopped()
}
