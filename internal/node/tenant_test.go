package node

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/auth/fakehost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// newTenantCluster returns ready nodes with three replicas of each shard at most.
func newTenantCluster(t *testing.T, size int, durability Durability) *testCluster {
	t.Helper()
	c := newClusterOf(t, size, Cluster{}, Config{
		Durability: durability, Version: "test", AdvertiseClient: "127.0.0.1:2379", hooks: steady,
	})
	for i := range c.nodes {
		c.awaitReady(i)
	}
	return c
}

func addTenant(t *testing.T, n *Node, quotaBytes int64) kv.ShardID {
	t.Helper()
	id, err := fakehost.AddDetached(t.Context(), n, "test", quotaBytes)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

func tenantOn(t *testing.T, n *Node, id kv.ShardID) kv.Tenant {
	t.Helper()
	tenant, err := n.Tenant(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return tenant
}

func putInto(t *testing.T, s kv.Store, key, value string) kv.Revision {
	t.Helper()
	resp, err := kv.Put(t.Context(), s, kv.PutRequest{Key: []byte(key), Value: []byte(value)})
	if err != nil {
		t.Fatal(err)
	}
	return resp.Revision
}

// wantContents checks all keys of a store, and its revision.
func wantContents(t *testing.T, s kv.Store, want string) {
	t.Helper()
	resp, err := s.Range(t.Context(), kv.RangeRequest{})
	got := []byte(resp.Revision.String())
	for _, pair := range resp.KVs {
		got = fmt.Appendf(got, " %s=%s", pair.Key, pair.Value)
	}
	if err != nil || string(got) != want {
		t.Fatalf("got %q, %v; want %q", got, err, want)
	}
}

func TestTenantConformance(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	c := newTenantCluster(t, 3, DurabilityMemory)
	ids := []kv.ShardID{addTenant(t, c.nodes[0], 0), addTenant(t, c.nodes[1], 0)}
	neighbours := []kv.Store{c.nodes[0], tenantOn(t, c.nodes[0], ids[0])}
	for _, s := range neighbours {
		putInto(t, s, "k", "v")
	}
	tenant := tenantOn(t, c.nodes[0], ids[1])
	t.Run("suite", func(t *testing.T) {
		kvtest.Run(t, func(*testing.T) kv.Store { return tenant })
	})
	for _, s := range neighbours {
		wantContents(t, s, "r2 k=v")
	}
}

func TestTenantsSurviveRestartsAndRemovals(t *testing.T) {
	t.Parallel()
	c := newTenantCluster(t, 1, DurabilitySync)
	a, b := addTenant(t, c.nodes[0], 0), addTenant(t, c.nodes[0], 0)
	c.put(0, "\x00\x00", "default")
	putInto(t, tenantOn(t, c.nodes[0], a), "\xff", "a")
	putInto(t, tenantOn(t, c.nodes[0], b), "\x00", "old")
	putInto(t, tenantOn(t, c.nodes[0], b), "\x00", "b")
	c.stop(0)
	c.start(0)
	c.awaitReady(0)
	n := c.nodes[0]
	removed := tenantOn(t, n, a)
	wantContents(t, removed, "r2 \xff=a")

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stream, err := removed.Watch(ctx)
	if err = errors.Join(err, n.ChangeMap(ctx, tenancy.Discard(a))); err != nil {
		t.Fatal(err)
	}
	if _, err := stream.Next(ctx); !errors.Is(err, kv.ErrStopped) {
		t.Errorf("watch: %v", err)
	}
	if _, err := removed.Range(ctx, kv.RangeRequest{}); !errors.Is(err, kv.ErrTenantNotFound) {
		t.Errorf("range: %v", err)
	}
	for _, span := range keyspace.Spans(a, kv.Range{}) {
		if !poll(ctx, pollPause, func() bool {
			it, err := n.engine.NewIter(span.Start, span.End)
			found := err != nil || it.First()
			return err == nil && it.Close() == nil && !found
		}) {
			t.Fatalf("the engine still has keys from %x on", span.Start)
		}
	}
	wantContents(t, n, "r2 \x00\x00=default")
	wantContents(t, tenantOn(t, n, b), "r3 \x00=b")
	wantContents(t, tenantOn(t, n, addTenant(t, n, 0)), "r1")
}

func TestTenantQuota(t *testing.T) {
	t.Parallel()
	const quota, batch = 200_000, 100
	c := newTenantCluster(t, 1, DurabilityMemory)
	ctx, n := t.Context(), c.nodes[0]
	full, other := tenantOn(t, n, addTenant(t, n, quota)), tenantOn(t, n, addTenant(t, n, quota))
	var err error
	for i := 0; err == nil && i < quota; { // so many keys that they are deleted in parts
		var txn kv.TxnRequest
		for ; len(txn.Success) < batch; i++ {
			put := &kv.PutRequest{Key: fmt.Append(nil, i), Value: make([]byte, 20)}
			txn.Success = append(txn.Success, kv.Op{Put: put})
		}
		_, err = full.Txn(ctx, txn)
	}
	_, grantErr := full.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 60})
	if !errors.Is(err, kv.ErrNoSpace) || !errors.Is(grantErr, kv.ErrNoSpace) {
		t.Fatalf("put: %v; grant: %v", err, grantErr)
	}
	st, err := full.Status(ctx)
	if size := st.Storage.Bytes; len(st.Alarms) != 1 || size < quota*0.9 || size > quota*1.1 {
		t.Fatalf("alarms %v, %d bytes, %v", st.Alarms, size, err)
	}
	putInto(t, other, "k", "v")
	putInto(t, n, "k", "v")
	c.awaitFinding(verdict.TenantFull)

	deleted, err := kv.Delete(ctx, full, kv.DeleteRequest{})
	_, compactErr := full.Compact(ctx, deleted.Revision)
	_, clearErr := full.ClearAlarm(ctx, st.Alarms[0])
	if err := errors.Join(err, compactErr, clearErr, full.Defragment(ctx)); err != nil {
		t.Fatal(err)
	}
	c.awaitEndOf(verdict.TenantFull)
	wantContents(t, full, putInto(t, full, "k", "again").String()+" k=again")
	wantContents(t, other, "r2 k=v")
	wantContents(t, n, "r2 k=v")
}
