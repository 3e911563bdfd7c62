package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

const tenantLease kv.LeaseID = 7

// grantAndPut puts l=v with tenantLease.
func grantAndPut(t *testing.T, s kv.Store) {
	t.Helper()
	_, grantErr := s.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: tenantLease, TTL: 3600})
	put := kv.PutRequest{Key: []byte("l"), Value: []byte("v"), Lease: tenantLease}
	if _, err := kv.Put(t.Context(), s, put); err != nil || grantErr != nil {
		t.Fatal(grantErr, err)
	}
}

func recoverByPlan(dir string) error {
	report, err := repair.ReadReport(dir)
	if err != nil {
		return err
	}
	plan, err := recovery.NewPlan([]*recovery.Report{report}, []string{"n2"}, 0)
	if err != nil {
		return err
	}
	return repair.ApplyPlan(dir, plan)
}

// wantSkipped checks all keys of a store, and that a recovery has skipped its revisions.
func wantSkipped(t *testing.T, s kv.Store, keys string) {
	t.Helper()
	resp, err := s.Range(t.Context(), kv.RangeRequest{})
	if err != nil || resp.Revision <= recovery.RevisionsSkipped {
		t.Fatalf("the revision is %v: %v", resp.Revision, err)
	}
	wantContents(t, s, fmt.Sprint(resp.Revision, " ", keys))
}

// resumeWatch returns the first response to a watch of all keys.
func resumeWatch(t *testing.T, s kv.Store, from kv.Revision) kv.WatchResponse {
	t.Helper()
	stream, err := s.Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	if _, err := stream.Add(kv.WatchRequest{Range: kv.PrefixRange(nil), From: from}); err != nil {
		t.Fatal(err)
	}
	resp, err := stream.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// A single node is recovered from an older copy, and later from the same copy again. Revisions only
// rise, and a watch that has seen a lost write ends as compacted.
func TestRecoveryOfAnOlderCopyNeverGoesBack(t *testing.T) {
	t.Parallel()
	c := newTenantCluster(t, 1, DurabilityOS)
	tenant := addTenant(t, c.nodes[0], 0)
	stores := func() []kv.Store { return []kv.Store{c.nodes[0], tenantOn(t, c.nodes[0], tenant)} }
	for _, s := range stores() {
		putInto(t, s, "k", "kept")
	}
	copies := []string{c.copyOf(0), filepath.Join(t.TempDir(), "again")}
	if err := os.CopyFS(copies[1], os.DirFS(copies[0])); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	c.awaitReady(0)
	for _, dir := range copies {
		var seen []kv.Revision
		for _, s := range stores() {
			seen = append(seen, putInto(t, s, "k", "lost"))
		}
		c.stop(0)
		if _, err := repair.Recover(dir); err != nil {
			t.Fatal(err)
		}
		c.configs[0].Dir = dir
		c.start(0)
		c.awaitReady(0)
		for i, s := range stores() {
			if rev := putInto(t, s, "k", "new"); rev <= seen[i] {
				t.Fatalf("store %d goes on at %v, after %v", i, rev, seen[i])
			}
			if resp := resumeWatch(t, s, seen[i]+1); resp.Compacted == 0 {
				t.Errorf("store %d: a watch that has seen the lost write gets %+v", i, resp)
			}
		}
	}
}

// A shard has one replica, so --lost has nothing to recover of it. The directory may be an older
// copy all the same, and the shard skips revisions with those that are recovered.
func TestRecoveryInPlaceSkipsRevisionsOfSoleReplicas(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	c := newTenantCluster(t, 2, DurabilityOS)
	c.put(0, "k", "kept")
	c.checkStopped()
	first := repair.Loss{Nodes: []string{"n2"}, Shards: []kv.ShardID{1}}
	if _, err := repair.RecoverShards(c.configs[0].Dir, first); err != nil {
		t.Fatal(err)
	}
	seen := kv.RevisionOfTime(time.Now()) // as far as clients of a later copy can have got
	second := repair.Loss{Nodes: first.Nodes}
	if _, err := repair.RecoverShards(c.configs[0].Dir, second); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	c.awaitReady(0)
	if rev := putInto(t, c.nodes[0], "k", "new"); rev <= seen {
		t.Errorf("the shard goes on at %v, after %v", rev, seen)
	}
}

func TestRecoverTenants(t *testing.T) {
	t.Parallel()
	for name, recoverDir := range map[string]func(string) error{
		"plan": recoverByPlan,
		"alone": func(dir string) error {
			_, err := repair.Recover(dir)
			return err
		},
		"in place": func(dir string) error {
			_, err := repair.RecoverShards(dir, repair.Loss{Nodes: []string{"n2"}})
			return err
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			c := newTenantCluster(t, 2, DurabilityOS)
			n := c.nodes[0]
			a, b := addTenant(t, n, 0), addTenant(t, n, 0)
			c.put(0, "k", "default")
			putInto(t, tenantOn(t, n, a), "k", "a")
			grantAndPut(t, tenantOn(t, n, a))
			grantAndPut(t, tenantOn(t, n, b))
			c.checkStopped()
			if err := recoverDir(c.configs[0].Dir); err != nil {
				t.Fatal(err)
			}
			c.start(0)
			c.awaitReady(0)
			n = c.nodes[0]
			if _, err := tenantOn(t, n, a).LeaseRevoke(t.Context(), tenantLease); err != nil {
				t.Fatal(err)
			}
			wantSkipped(t, n, "k=default")
			wantSkipped(t, tenantOn(t, n, a), "k=a")
			wantSkipped(t, tenantOn(t, n, b), "l=v")
			c.checkStopped()
		})
	}
}

// The last replica of the system shard has missed a map that n4 has: that of an unfinished claim.
func TestRecoverFromStaleSystemShard(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRecoverFromStaleSystemShard)
}

func testRecoverFromStaleSystemShard(t *testing.T) {
	c := newClusterOf(t, 4, Cluster{Replicas: 3}, Config{Durability: DurabilityOS, hooks: steady})
	c.awaitAll()
	addTenant(t, c.nodes[0], 0)
	c.stop(2)
	const job = tenancy.Job(1)
	claim := placement.Settings{Name: "a", Prefix: []byte("/a/")}
	c.await("the claim", func() error {
		room, err := c.nodes[3].Room(t.Context())
		if err != nil {
			return err
		}
		return c.nodes[3].ChangeMap(t.Context(), job.Begin(claim, 0, room))
	})
	c.stop(0)
	c.stop(1)
	shard := job.Shard(c.nodes[3].ShardMap()).ID
	c.recoverShards(2, repair.Loss{Nodes: []string{"n1", "n2"}})
	c.await("the recovered map", func() error { return c.nodes[3].RefreshMap(t.Context()) })
	for _, n := range c.nodes[2:] {
		if _, err := n.Tenant(t.Context(), shard); !errors.Is(err, kv.ErrTenantLost) {
			t.Fatalf("before its adoption: %v", err)
		}
	}
	c.await("a change of the map", func() error {
		return c.nodes[3].ChangeMap(t.Context(), tenancy.Adopt(shard, claim))
	})
	tenantOn(t, c.nodes[3], shard)
}

// The node would wait for n4, until a second command names that too.
func TestRecoverNamesMoreLostNodes(t *testing.T) { virtual.Test(t, testRecoverNamesMoreLostNodes) }

func testRecoverNamesMoreLostNodes(t *testing.T) {
	c := newClusterOf(t, 4, Cluster{Replicas: 3}, Config{Durability: DurabilityOS})
	c.awaitAll()
	c.awaitApplied()
	c.checkStopped()
	loss := repair.Loss{Nodes: []string{"n1", "n2"}}
	if _, err := repair.RecoverShards(c.configs[2].Dir, loss); err != nil {
		t.Fatal(err)
	}
	c.recoverShards(2, repair.Loss{Nodes: append(loss.Nodes, "n4")})
	c.awaitReady(2)
}

func TestRecoverWithoutAllTenants(t *testing.T) {
	t.Parallel()
	c := newClusterOf(t, 2, Cluster{Replicas: 1}, Config{Durability: DurabilityOS, hooks: steady})
	c.awaitAll()
	n := c.nodes[0]
	lost, whole := addTenant(t, n, 0), addTenant(t, n, 0)
	putInto(t, tenantOn(t, n, lost), "k", "v")
	putInto(t, tenantOn(t, n, whole), "k", "v")
	c.checkStopped()
	if err := recoverByPlan(c.configs[0].Dir); err != nil {
		t.Fatal(err)
	}
	c.start(0)
	c.awaitReady(0)
	n = c.nodes[0]
	wantSkipped(t, tenantOn(t, n, whole), "k=v")
	if _, err := n.Tenant(t.Context(), lost); !errors.Is(err, kv.ErrTenantLost) {
		t.Errorf("the lost tenant: %v", err)
	}
	if st, err := n.Status(t.Context()); len(st.Tenants.Lost) != 1 {
		t.Errorf("the status has %+v, %v", st.Tenants, err)
	}
	c.awaitFinding(verdict.TenantLost)
	c.await("a revision above the lost ones, for its restore", func() error {
		if states := n.TenantStates(lost); len(states) != 1 || states[0].Compacted < 1<<40 {
			return fmt.Errorf("%+v", states)
		}
		return nil
	})
	wantContents(t, tenantOn(t, n, addTenant(t, n, 0)), "r1")
	if err := n.ChangeMap(t.Context(), tenancy.Discard(lost)); err != nil {
		t.Fatal(err)
	}
	c.awaitEndOf(verdict.TenantLost)
	c.checkStopped()
}

func TestCheckFindsDamagedTenants(t *testing.T) {
	t.Parallel()
	c := newTenantCluster(t, 1, DurabilityOS)
	const first = kv.FirstTenant
	missing := [][]byte{
		keyspace.ToTenant(nil, first, keyspace.VersionKey(nil, []byte("l"), 2)),
		keyspace.HistoryKey(nil, first+1, 2, 0),
		keyspace.LeaseRecordKey(nil, first+2, tenantLease),
		keyspace.LeaseMetaKey(nil, first+3, tenantLease),
	}
	for range len(missing) + 1 {
		grantAndPut(t, tenantOn(t, c.nodes[0], addTenant(t, c.nodes[0], 0)))
	}
	b := c.nodes[0].engine.NewBatch()
	var err error
	for _, key := range missing {
		err = errors.Join(err, b.Delete(key))
	}
	if err := errors.Join(err, b.Commit()); err != nil {
		t.Fatal(err)
	}
	c.stop(0)
	problems, err := repair.Check(c.configs[0].Dir, nil)
	for i := range len(missing) + 1 {
		where := fmt.Sprint(first+kv.ShardID(i), " of tenant test")
		if err != nil || strings.Contains(fmt.Sprint(problems), where) != (i < len(missing)) {
			t.Errorf("%s: %v, %v", where, problems, err)
		}
	}
}
