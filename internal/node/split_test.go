package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestSplitCrash: power is lost at any moment while shards are split and merged. The
// directory is then consistent, and a node that starts from it has every key.
func TestSplitCrash(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	const keys = 400
	left, _ := crashesOfSplits(t, keys)
	for i, fs := range left[:min(len(left), tries(12))] {
		problems, err := repair.CheckFS(fs, checkedDir, func(int64, int64) {})
		if err != nil || len(problems) > 0 {
			t.Errorf("crash %d: %v, %v", i, problems, err)
		}
		n := startAlone(t, fs)
		if err := hasKeys(t, n, keys); err != nil {
			t.Errorf("crash %d: %v", i, err)
		}
		if err := n.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	}
}

// startAlone starts the only node of a cluster that began with one shard.
func startAlone(t *testing.T, fs *vfs.MemFS) *Node {
	t.Helper()
	n, err := Start(Config{
		Name: "n1", Dir: checkedDir, Listen: "127.0.0.1:0", Cluster: Cluster{Shards: 1},
		hooks: testHooks{fs: fs},
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := becomeReady(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	return n
}

// crashesOfSplits returns the disks that power losses leave while a node makes five
// splits and three merges, in any order, and the map after these.
func crashesOfSplits(t *testing.T, keys int) ([]*vfs.MemFS, placement.Map) {
	t.Helper()
	disk := vfs.NewCrashableMem()
	n := startAlone(t, disk)
	if _, err := n.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: 5, TTL: 1000}); err != nil {
		t.Fatal(err)
	}
	for i := range keys {
		put := kv.PutRequest{Key: fmt.Appendf(nil, "%03d", i), Value: []byte("v")}
		if i%3 == 0 {
			put.Lease = 5
		}
		if _, err := kv.Put(t.Context(), n, put); err != nil {
			t.Fatal(err)
		}
	}
	rng := rand.New(rand.NewPCG(1, 2))
	var left []*vfs.MemFS
	for i := range 8 {
		change, at := n.SplitShard, i
		if i >= 5 {
			change, at = n.MergeShard, 2*(i-5)
		}
		done := make(chan error, 1)
		go func() {
			_, err := change(t.Context(), fmt.Appendf(nil, "%03d", 50+at*70))
			done <- err
		}()
		for ended := false; !ended; {
			select {
			case err := <-done:
				if err != nil {
					t.Fatal(err)
				}
				ended = true
			case <-time.After(time.Duration(rng.IntN(30)) * time.Millisecond):
			}
			left = append(left, disk.CrashClone(vfs.CrashCloneCfg{
				UnsyncedDataPercent: []int{0, 50, 100}[rng.IntN(3)], RNG: rng,
			}))
		}
	}
	m := *n.shards.Map()
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	rng.Shuffle(len(left), func(i, j int) { left[i], left[j] = left[j], left[i] })
	return left, m
}

// TestRecoverAmidSplit recovers a node that lost power while shards were split and
// merged. It has every key, and its shards can be split again. In half of the cases the
// node knew the final map.
func TestRecoverAmidSplit(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	const keys = 400
	left, after := crashesOfSplits(t, keys)
	for i, fs := range left[:min(len(left), tries(16))] {
		if i%2 == 1 {
			hearMap(t, fs, &after)
		}
		found, err := repair.RecoverFS(fs, checkedDir, nil)
		if err != nil || len(found.Missing) > 0 {
			t.Errorf("crash %d: %+v, %v", i, found, err)
			continue
		}
		n := startAlone(t, fs)
		for _, at := range []string{"111", "222", "333"} {
			if err := splitOnceMerged(t, n, at); err != nil {
				t.Errorf("crash %d: split at %s: %v", i, at, err)
			}
		}
		if err := hasKeys(t, n, keys); err != nil {
			t.Errorf("crash %d: %v", i, err)
		}
		if err := n.Stop(context.WithoutCancel(t.Context())); err != nil {
			t.Error(err)
		}
	}
}

// splitOnceMerged splits a shard, after the end of a merge that was under way.
func splitOnceMerged(t *testing.T, n *Node, at string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for {
		_, err := n.SplitShard(ctx, []byte(at))
		if !errors.Is(err, kv.ErrConflict) || ctx.Err() != nil {
			return err
		}
		<-time.After(mapPollPause)
	}
}

// hearMap stores a map in the directory of a stopped node, as if another node had sent
// it.
func hearMap(t *testing.T, fs *vfs.MemFS, m *placement.Map) {
	t.Helper()
	desc, err := datadir.ReadDescription(fs, checkedDir)
	if err != nil {
		t.Fatal(err)
	}
	e, err := storage.Open(desc.EngineName(), fs.PathJoin(checkedDir, datadir.EngineDir),
		engine.Options{
			FS: fs, Logger: slog.New(slog.DiscardHandler),
		})
	if err != nil {
		t.Fatal(err)
	}
	b := e.NewBatch()
	err = errors.Join(b.Set(keyspace.NodeKey(keyspace.KindClusterMap), m.Encode()), b.Commit(),
		e.Flush(), e.Close())
	if err != nil {
		t.Fatal(err)
	}
}

// hasKeys checks that a node has all keys, and that a third of them end with their
// lease.
func hasKeys(t *testing.T, n *Node, keys int) error {
	got, err := n.Range(t.Context(), kv.RangeRequest{WantCount: true})
	if err != nil || len(got.KVs) != keys || got.Count != int64(keys) {
		return fmt.Errorf("%d keys, %d counted, want %d: %w", len(got.KVs), got.Count, keys, err)
	}
	if _, err := n.LeaseRevoke(t.Context(), 5); err != nil {
		return err
	}
	got, err = n.Range(t.Context(), kv.RangeRequest{KeysOnly: true})
	if want := keys - (keys+2)/3; err != nil || len(got.KVs) != want {
		return fmt.Errorf("%d keys without the lease, want %d: %w", len(got.KVs), want, err)
	}
	return nil
}
