package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// heldTables is a file system that creates no tables while it is locked: what the engine
// has in memory stays there.
type heldTables struct{ sync.RWMutex }

func (h *heldTables) MaybeError(op errorfs.Op) error {
	if op.Kind == errorfs.OpCreate && strings.HasSuffix(op.Path, ".sst") {
		h.RLock()
		defer h.RUnlock()
	}
	return nil
}

func (h *heldTables) String() string { return "held tables" }

// TestRecoverAfterMerge: two shards are merged, keys are written, and the node dies before
// its storage engine has any of that on disk. After a recovery, watches see these writes,
// and the keys end with their lease.
func TestRecoverAfterMerge(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	disk, tables := vfs.NewCrashableMem(), new(heldTables)
	n, err := Start(Config{
		Name: "n1", Dir: checkedDir, Listen: "127.0.0.1:0", Cluster: Cluster{Shards: 1},
		hooks: testHooks{fs: errorfs.Wrap(disk, tables)},
	})
	if err == nil {
		err = becomeReady(t.Context(), n)
	}
	if err == nil {
		_, err = n.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: 5, TTL: 1000})
	}
	if err != nil {
		t.Fatal(err)
	}
	const keys = 40
	putLeased(t, n, keys, "1")
	if _, err := n.SplitShard(t.Context(), []byte("020")); err != nil {
		t.Fatal(err)
	}
	before := putLeased(t, n, keys, "2")
	ctx, cancel := context.WithCancel(t.Context())
	var merging sync.WaitGroup
	tables.Lock()
	merging.Go(func() { _, _ = n.MergeShard(ctx, []byte("020")) })
	for deadline := time.Now().Add(patience); len(n.shards.Map().Shards) > 1; {
		if time.Now().After(deadline) {
			t.Fatal("the shards are not merged")
		}
		<-time.After(time.Millisecond)
	}
	putLeased(t, n, keys, "3")
	left := disk.CrashClone(vfs.CrashCloneCfg{RNG: rand.New(rand.NewPCG(1, 1))})
	tables.Unlock()
	cancel()
	merging.Wait()
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}

	found, err := repair.RecoverFS(left, checkedDir, nil)
	if err != nil || len(found.Missing) > 0 {
		t.Fatalf("recover: %+v, %v", found, err)
	}
	n = startAlone(t, left)
	if got := watched(t, n, before+1, keys); got != keys {
		t.Errorf("a watch got %d events, want %d", got, keys)
	}
	if err := hasKeys(t, n, keys); err != nil {
		t.Error(err)
	}
	if err := n.Stop(context.WithoutCancel(t.Context())); err != nil {
		t.Error(err)
	}
	if problems, err := repair.CheckFS(left, checkedDir, nil); err != nil || len(problems) > 0 {
		t.Errorf("check: %v, %v", problems, err)
	}
}

// putLeased puts keys, a third of them with the lease 5, and returns the last revision.
func putLeased(t *testing.T, n *Node, keys int, value string) kv.Revision {
	t.Helper()
	last := kv.Revision(0)
	for i := range keys {
		req := kv.PutRequest{Key: fmt.Appendf(nil, "%03d", i), Value: []byte(value)}
		if i%3 == 0 {
			req.Lease = 5
		}
		resp, err := kv.Put(t.Context(), n, req)
		if err != nil {
			t.Fatal(err)
		}
		last = resp.Revision
	}
	return last
}

// watched returns how many events a watch gets from a revision on, at most want.
func watched(t *testing.T, n *Node, from kv.Revision, want int) int {
	t.Helper()
	s, err := n.Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Add(kv.WatchRequest{From: from}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience/4)
	defer cancel()
	got := 0
	for got < want {
		resp, err := s.Next(ctx)
		if err != nil {
			t.Logf("watch: %v", err)
			break
		}
		got += len(resp.Events)
	}
	return got
}

// TestRecoverWithoutMergedShard: the node has no copy of the only shard that is left after
// a merge. It starts empty, and its revisions come from the oracle as before.
func TestRecoverWithoutMergedShard(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	disk := vfs.NewMem()
	n := startAlone(t, disk)
	put := func(value string) kv.Revision {
		t.Helper()
		resp, err := kv.Put(t.Context(), n, kv.PutRequest{Key: []byte("a"), Value: []byte(value)})
		if err != nil {
			t.Fatal(err)
		}
		return resp.Revision
	}
	for _, change := range []func(context.Context, []byte) (kv.ShardChange, error){
		n.SplitShard, n.MergeShard,
	} {
		if _, err := change(t.Context(), []byte("m")); err != nil {
			t.Fatal(err)
		}
	}
	before := put("1")
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	loseShard(t, disk, 1)
	found, err := repair.RecoverFS(disk, checkedDir, nil)
	if err != nil || len(found.Missing) != 1 {
		t.Fatalf("recover: %+v, %v", found, err)
	}
	n = startAlone(t, disk)
	if after := put("2"); after <= before {
		t.Errorf("a put has revision %v, an earlier one %v", after, before)
	}
	last := put("3")
	if _, err := n.Compact(t.Context(), last); err != nil {
		t.Errorf("compact up to the last put: %v", err)
	}
	if err := splitOnceMerged(t, n, "m"); err != nil {
		t.Error(err)
	}
	put("4")
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// loseShard deletes a shard from the directory of a stopped node.
func loseShard(t *testing.T, fs *vfs.MemFS, shard kv.ShardID) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	e, err := storage.Open(storage.Default, fs.PathJoin(checkedDir, datadir.EngineDir),
		engine.Options{
			FS: fs, Logger: quiet,
		})
	if err != nil {
		t.Fatal(err)
	}
	log, err := raftlog.Open(raftlog.Options{
		FS: fs, Dir: fs.PathJoin(checkedDir, datadir.LogDir), Logger: quiet,
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(replica.Remove(e, log, shard), log.Close(), e.Close()); err != nil {
		t.Fatal(err)
	}
}
