package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// etcdOriginal returns an etcd snapshot of a cluster, taken while clients wrote, and
// the history of the cluster, which has stopped.
func etcdOriginal(t *testing.T) (file []byte, past past) {
	t.Helper()
	c := newTestCluster(t, 3, 4, DurabilityMemory)
	c.awaitAll()
	c.load(0, 200)
	c.lease(0, 77, 9000, 40)
	compacted := c.put(0, "compacted", "here")
	if _, err := c.nodes[0].Compact(t.Context(), compacted); err != nil {
		t.Fatal(err)
	}
	c.load(0, 200)
	c.lease(0, 78, 60, 3)
	for i := range 20 {
		ops := []kv.Op{
			{Put: &kv.PutRequest{Key: fmt.Appendf([]byte{byte(i * 13)}, "one of two")}},
			{Delete: &kv.DeleteRequest{Range: kv.Range{
				Start: []byte{byte(200 - i*10)}, End: []byte{byte(200 - i*10), 99},
			}}},
		}
		if _, err := c.nodes[0].Txn(t.Context(), kv.TxnRequest{Success: ops}); err != nil {
			t.Fatal(err)
		}
	}
	to, err := os.Create(filepath.Join(t.TempDir(), "snapshot"))
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	tables := auth.Tables{Revision: 3, Users: []auth.User{{Name: "root", Roles: []string{"root"}}}}
	stop, wait := c.writeOn()
	sum, err := etcdfile.Write(t.Context(), c.nodes[1], &tables, to, etcdfile.Options{
		PageBytes: 2000,
	})
	stop()
	wait()
	if err != nil || sum.Compacted != compacted {
		t.Fatalf("compacted at %v, want %v: %v", sum.Compacted, compacted, err)
	}
	past = c.past(sum.Compacted, sum.Revision)
	for i := range c.nodes {
		c.stop(i)
	}
	content, err := os.ReadFile(to.Name())
	if err != nil {
		t.Fatal(err)
	}
	return content, past
}

// past is a cluster's whole visible history, as JSON by revision: the keys at that
// revision, and its events.
type past map[kv.Revision]string

func (c *testCluster) past(from, to kv.Revision) past {
	c.t.Helper()
	seen := past{}
	stream, err := c.nodes[0].Watch(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	defer stream.Close()
	if _, err := stream.Add(kv.WatchRequest{From: from, PrevKV: true}); err != nil {
		c.t.Fatal(err)
	}
	stream.Progress()
	for at := kv.Revision(0); at < to; {
		resp, err := stream.Next(c.t.Context())
		if err != nil || resp.Compacted > 0 {
			c.t.Fatalf("a watch from %v: %+v, %v", from, resp, err)
		}
		for i := range resp.Events {
			if rev := resp.Events[i].KV.ModRevision; rev <= to {
				line, _ := json.Marshal(resp.Events[i])
				seen[rev] += string(line) + "\n"
			}
		}
		at = resp.Revision
	}
	for rev := from; rev <= to; rev += 7 {
		resp, err := c.nodes[0].Range(c.t.Context(), kv.RangeRequest{Revision: rev})
		if err != nil {
			c.t.Fatal(err)
		}
		line, _ := json.Marshal(resp.KVs)
		seen[rev] += string(line)
	}
	return seen
}

func (p past) equals(t *testing.T, want past) {
	t.Helper()
	for rev := range want {
		if p[rev] != want[rev] {
			t.Errorf("at %v there is\n%.300s\nwant\n%.300s", rev, p[rev], want[rev])
			return
		}
	}
	if len(p) != len(want) {
		t.Errorf("%d revisions, want %d", len(p), len(want))
	}
}

// TestRestoreFromEtcd: the new cluster has the history, leases, users and roles of an
// etcd snapshot, whatever its shape, also after a restart.
func TestRestoreFromEtcd(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	file, want := etcdOriginal(t)
	shapes := map[int]int{1: 1, 3: 5}
	if !suite.Long() {
		shapes = map[int]int{1: 2}
	}
	for nodes, shards := range shapes {
		virtual.Run(t, fmt.Sprintf("%d nodes, %d shards", nodes, shards), func(t *testing.T) {
			c := planCluster(t, nodes, Cluster{Shards: shards}, Config{Durability: DurabilityOS})
			var made repair.Restoration
			for i := range nodes {
				made = c.restore(i, original{file: file}, repair.Backup{Temp: t.TempDir()})
			}
			c.checkStopped()
			for range 2 {
				for i := range nodes {
					c.start(i)
				}
				c.awaitAll()
				c.past(made.Compacted, made.First).equals(t, want)
				c.watchFrom(made.Compacted-1, made.Compacted)
				for i := range nodes {
					c.stop(i)
				}
				c.checkStopped()
			}
			for i := range nodes {
				c.start(i)
			}
			c.awaitAll()
			if rev := c.put(0, "new", ""); rev <= made.First {
				t.Errorf("the first write has %v, the snapshot ends at %v", rev, made.First)
			}
			l, err := c.nodes[0].LeaseTimeToLive(t.Context(), 77, true)
			if err != nil || l.Granted != 9000 || len(l.Keys) == 0 {
				t.Errorf("lease 77: %+v, %v", l, err)
			}
			r, err := c.nodes[0].Record(t.Context(), kv.RecordAuth, 0)
			if err != nil || !strings.Contains(string(r.Data), `"root"`) {
				t.Errorf("users: %s, %v", r.Data, err)
			}
		})
	}
}

// TestRestoreFromEtcdWithBump: revisions are skipped, and the older ones are compacted.
func TestRestoreFromEtcdWithBump(t *testing.T) { virtual.Test(t, testRestoreFromEtcdWithBump) }

func testRestoreFromEtcdWithBump(t *testing.T) {
	suite.SkipUnlessLong(t)
	file, want := etcdOriginal(t)
	c := planCluster(t, 1, Cluster{Shards: 2}, Config{Durability: DurabilityOS})
	made := c.restore(0, original{file: file}, repair.Backup{Bump: 1000})
	c.checkStopped()
	c.start(0)
	c.awaitAll()
	if made.Compacted != made.First || made.First != made.Revision+1000 {
		t.Errorf("%+v", made)
	}
	c.watchFrom(made.Revision, made.First)
	resp, err := c.nodes[0].Range(t.Context(), kv.RangeRequest{WantCount: true})
	if err != nil || resp.Count != made.Keys || resp.Count == 0 {
		t.Errorf("%d keys, want %d: %v", resp.Count, made.Keys, err)
	}
	if len(want) == 0 {
		t.Error("the original has no history")
	}
}

// TestDamagedEtcdSnapshot: it is refused, and no directory created.
func TestDamagedEtcdSnapshot(t *testing.T) { virtual.Test(t, testDamagedEtcdSnapshot) }

func testDamagedEtcdSnapshot(t *testing.T) {
	file, _ := etcdOriginal(t)
	c := planCluster(t, 1, Cluster{}, Config{Durability: DurabilityOS})
	file[len(file)/2] ^= 1
	_, err := Restore(c.configs[0], repair.Backup{Name: "f", File: bytes.NewReader(file)})
	if !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), "SHA-256") {
		t.Error(err)
	}
	if _, err := os.Stat(c.configs[0].Dir); !os.IsNotExist(err) {
		t.Errorf("the directory was made: %v", err)
	}
}

// TestStoppedRestoreFromEtcd: a restore can be stopped after it has read the file, and
// repeated.
func TestStoppedRestoreFromEtcd(t *testing.T) { virtual.Test(t, testStoppedRestoreFromEtcd) }

func testStoppedRestoreFromEtcd(t *testing.T) {
	suite.SkipUnlessLong(t)
	file, _ := etcdOriginal(t)
	c := planCluster(t, 1, Cluster{}, Config{Durability: DurabilityOS})
	_, err := Restore(c.configs[0], repair.Backup{
		Name: "f", File: bytes.NewReader(file), Stopped: func() error { return context.Canceled },
	})
	if !errors.Is(err, context.Canceled) {
		t.Fatalf("a stopped restore: %v", err)
	}
	if _, err := Start(c.configs[0]); err == nil {
		t.Error("a node starts with half a snapshot")
	}
	c.restore(0, original{file: file}, repair.Backup{})
	c.checkStopped()
	c.start(0)
	c.awaitAll()
}
