// Package snapshot carries the keys of an etcd to Miruvor and back, by snapshots, and
// compares them.
package snapshot

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/bench/etcdstore"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/bolt"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/processes"
)

// TestThereAndBack: an etcd that begins with a snapshot of a Miruvor that began with a
// snapshot of an etcd has all that the first one had, with its history.
func TestThereAndBack(t *testing.T) {
	dir := t.TempDir()
	first := startEtcd(t, filepath.Join(dir, "first"))
	writeHistory(t, first.Client())
	original := save(t, first.Client(), filepath.Join(dir, "original"))
	for _, shards := range []int{1, 7} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			dir := t.TempDir()
			back := filepath.Join(dir, "back")
			tables := throughMiruvor(t, original, back, shards)
			compare(t, contentsOf(t, back), contentsOf(t, original))
			if len(tables.Users) != 2 || len(tables.Roles) != 1 {
				t.Errorf("users and roles: %+v", tables)
			}
			manager := snapshot.NewV3(zap.NewNop())
			status, err := manager.Status(back) // has bbolt check all pages
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("etcdutl snapshot status: %+v", status)
			again := filepath.Join(dir, "again")
			if err := manager.Restore(snapshot.RestoreConfig{
				SnapshotPath: back, Name: "default", OutputDataDir: again,
				PeerURLs:       []string{"http://127.0.0.1:1"},
				InitialCluster: "default=http://127.0.0.1:1", InitialClusterToken: "t",
			}); err != nil {
				t.Fatal(err)
			}
			second := startEtcd(t, again)
			last := save(t, second.Client(), filepath.Join(dir, "last"))
			compare(t, contentsOf(t, last), contentsOf(t, original))
			users, err := second.Client().UserList(t.Context())
			if err != nil || !slices.Equal(users.Users, []string{"alice", "root"}) {
				t.Errorf("users %v, %v", users, err)
			}
		})
	}
}

func startEtcd(t *testing.T, dir string) *etcdstore.Server {
	t.Helper()
	server, err := etcdstore.StartServer(t.Context(), dir, false, "")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	return server
}

// writeHistory writes keys, with a compaction in the middle, leases and users.
func writeHistory(t *testing.T, client *clientv3.Client) {
	t.Helper()
	ctx := t.Context()
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	lease, err := client.Grant(ctx, 5000)
	must(lease, err)
	random := rand.New(rand.NewPCG(3, 4))
	key := func() string { return fmt.Sprintf("%c%03d", 'a'+random.IntN(26), random.IntN(20)) }
	for i := range 3000 {
		value := string(make([]byte, random.IntN(300)))
		switch k := key(); random.IntN(10) {
		case 0:
			_, err = client.Delete(ctx, k)
		case 1:
			_, err = client.Delete(ctx, k[:2], clientv3.WithPrefix())
		case 2:
			_, err = client.Put(ctx, k, value, clientv3.WithLease(lease.ID))
		case 3:
			_, err = client.Txn(ctx).Then(clientv3.OpPut(k, "1"), clientv3.OpPut(k+"x", "2"),
				clientv3.OpDelete(k+"y"), clientv3.OpPut(k[:1], "3")).Commit()
		default:
			_, err = client.Put(ctx, k, value)
		}
		must(nil, err)
		if i == 2000 {
			resp, err := client.Get(ctx, "a")
			must(resp, err)
			must(client.Compact(ctx, resp.Header.Revision-3, clientv3.WithCompactPhysical()))
		}
	}
	must(client.Put(ctx, "large", string(make([]byte, 1<<20))))
	must(client.UserAdd(ctx, "root", "pw"))
	must(client.UserAdd(ctx, "alice", "pw"))
	must(client.RoleAdd(ctx, "reader"))
	must(client.RoleGrantPermission(ctx, "reader", "a", "b", clientv3.PermissionType(0)))
	must(client.UserGrantRole(ctx, "alice", "reader"))
	must(client.UserGrantRole(ctx, "root", "root"))
}

// save writes a snapshot to a file, as etcdctl does.
func save(t *testing.T, client *clientv3.Client, path string) string {
	t.Helper()
	from, err := client.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	to, err := os.Create(path)
	if err == nil {
		_, err = io.Copy(to, from)
	}
	if err == nil {
		err = to.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// throughMiruvor begins a cluster with a snapshot and takes another one of it.
func throughMiruvor(t *testing.T, from, to string, shards int) auth.Tables {
	t.Helper()
	config := node.Config{
		Name: "n1", Dir: filepath.Join(t.TempDir(), "n1"), Listen: freeAddress(t),
		AdvertiseClient: "127.0.0.1:1", Durability: node.DurabilityOS, Version: "test",
		Logger: slog.New(slog.DiscardHandler),
	}
	config.Cluster = node.Cluster{
		Members: []node.Member{{Name: "n1", Peer: config.Listen}}, Shards: shards,
	}
	if shards > 1 {
		for i := 1; i < shards; i++ {
			config.Cluster.SplitAt = append(config.Cluster.SplitAt, []byte{byte('a' + 3*i)})
		}
	}
	file, err := os.Open(from)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := node.Restore(config, repair.Backup{Name: from, File: file}); err != nil {
		t.Fatal(err)
	}
	n, err := node.Start(config)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	}()
	keeper := auth.NewKeeper(n, config.Logger, auth.Policy{})
	defer keeper.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	tables, err := keeper.Tables(auth.AsNode(ctx), nil)
	for err != nil && ctx.Err() == nil { // until it leads
		tables, err = keeper.Tables(auth.AsNode(ctx), nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.Create(to)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	if _, err := etcdfile.Write(ctx, n, tables, out, etcdfile.Options{}); err != nil {
		t.Fatal(err)
	}
	return *tables
}

func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := processes.FreeAddress()
	if err != nil {
		t.Fatal(err)
	}
	return address
}

// contents are all that clients can see of a snapshot.
type contents struct {
	revision, compacted kv.Revision
	versions, leases    []string
}

func contentsOf(t *testing.T, path string) contents {
	t.Helper()
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	var c contents
	sum, err := etcdfile.Read(path, file, etcdfile.Sink{
		Lease: func(l *kv.Lease) error {
			c.leases = append(c.leases, fmt.Sprint(l.ID, l.Granted))
			return nil
		},
		Version: func(v *etcdfile.Version) error {
			// The order inside of a revision is by place, and can be seen only in a history.
			c.versions = append(c.versions, fmt.Sprintf("%d %q %+v %v", v.ModRevision, v.Key,
				v.KeyValue, v.Deleted))
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	c.revision, c.compacted = sum.Revision, sum.Compacted
	history := slices.IndexFunc(c.versions, func(v string) bool {
		var rev kv.Revision
		_, _ = fmt.Sscan(v, (*int64)(&rev))
		return rev >= c.compacted
	})
	slices.Sort(c.versions[:max(history, 0)])
	return c
}

func compare(t *testing.T, got, want contents) {
	t.Helper()
	if got.revision != want.revision || got.compacted != want.compacted ||
		!slices.Equal(got.leases, want.leases) {
		t.Errorf("revision %v, compacted at %v, leases %v; want %v, %v, %v", got.revision,
			got.compacted, got.leases, want.revision, want.compacted, want.leases)
	}
	for i := range want.versions {
		if i >= len(got.versions) || got.versions[i] != want.versions[i] {
			t.Fatalf("version %d of %d, %d: %.300s", i, len(got.versions), len(want.versions),
				want.versions[i])
		}
	}
	if len(got.versions) != len(want.versions) {
		t.Errorf("%d versions, want %d", len(got.versions), len(want.versions))
	}
}

// TestFilesOfBbolt: what bbolt has written is read, after many transactions that moved its
// pages.
func TestFilesOfBbolt(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(5, 6))
	want := map[string]int{}
	for range 300 {
		err := db.Update(func(tx *bbolt.Tx) error {
			b, err := tx.CreateBucketIfNotExists([]byte("b"))
			if err != nil {
				return err
			}
			for range 50 {
				key := fmt.Sprint(random.IntN(5000))
				if random.IntN(3) == 0 {
					delete(want, key)
					err = b.Delete([]byte(key))
				} else {
					want[key] = random.IntN(1000)
					err = b.Put([]byte(key), make([]byte, want[key]))
				}
				if err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	file, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	f, err := bolt.Open(path, file, info.Size())
	if err != nil {
		t.Fatal(err)
	}
	count := 0
	_, err = f.Each("b", func(key, value []byte) error {
		if size, ok := want[string(key)]; !ok || size != len(value) {
			t.Errorf("%s has %d bytes, want %d, %v", key, len(value), size, ok)
		}
		count++
		return nil
	})
	if err != nil || count != len(want) {
		t.Errorf("%d pairs, want %d: %v", count, len(want), err)
	}
}
