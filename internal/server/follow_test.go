package server_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/kvtest"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestFollowerConforms(t *testing.T) { virtual.Test(t, testFollowerConforms) }

func testFollowerConforms(t *testing.T) {
	follower := newCluster(t, "b").follows(newCluster(t, "a").start()).start()
	kvtest.Walk(t, follower, 1)
}

// TestHistoryIsTheSources has revisions that take several log entries, also in the snapshot.
func TestHistoryIsTheSources(t *testing.T) { virtual.Test(t, testHistoryIsTheSources) }

func testHistoryIsTheSources(t *testing.T) {
	a := newCluster(t, "a").start()
	putAndDeleteMany := func() {
		for i := range suite.Size(5, 45) {
			var txn kv.TxnRequest
			for j := range 100 {
				put := &kv.PutRequest{Key: fmt.Appendf(nil, "many/%d/%d", i, j)}
				txn.Success = append(txn.Success, kv.Op{Put: put})
			}
			must(a.Txn(t.Context(), txn))
		}
		must(kv.Delete(t.Context(), a, kv.DeleteRequest{Range: kv.PrefixRange([]byte("many/"))}))
	}
	floor := a.put("x", "x", "y", "x", "z")
	must(a.Compact(t.Context(), floor))
	putAndDeleteMany()
	b := newCluster(t, "b").follows(a).start()
	putAndDeleteMany()
	must(a.BumpRevision(t.Context(), 5000))
	if got := b.list(0).Revision; got != 5000 {
		t.Errorf("the follower is at %v after a gap up to 5000", got)
	}
	b.stop()
	a.put("y")
	b.start().put("x")
	b.requireEqual(a, floor)
	_, err := b.Range(t.Context(), kv.RangeRequest{Revision: floor - 1, Serializable: true})
	if !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("a read below the source's compaction: %v", err)
	}
}

func TestPromotionUnderWrites(t *testing.T) {
	t.Parallel()
	for _, shards := range [][][]byte{nil, {[]byte("2")}} {
		virtual.Run(t, fmt.Sprint(len(shards)+1, " shards"), func(t *testing.T) {
			a := newCluster(t, "a")
			a.config.SplitAt = shards
			promoteUnderWrites(t, a.start(), newCluster(t, "b").follows(a).start())
		})
	}
}

func promoteUnderWrites(t *testing.T, a, b *cluster) {
	lease := must(a.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600})).ID
	watch := b.watch(must(a.tryPut("lock", lease)) + 1)
	var writers sync.WaitGroup
	var promoted atomic.Bool
	written := make([][]kv.Revision, 4)
	for i := range written {
		writers.Go(func() {
			for last := false; !last; {
				last = promoted.Load()
				written[i] = append(written[i], b.put(fmt.Sprint(i)))
			}
		})
	}
	result := b.promote(follow.Request{})
	promoted.Store(true)
	writers.Wait()
	want := slices.Concat(written...)
	slices.Sort(want)
	var got []kv.Revision
	for _, e := range b.read(watch, slices.Max(want)) {
		got = append(got, e.KV.ModRevision)
	}
	if !slices.Equal(got, want) || !slices.Contains(got, result.Revision+1) {
		t.Errorf("promoted after %v, with events %v for writes %v", result.Revision, got, want)
	}
	if _, err := a.tryPut("late", 0); !errors.Is(err, kv.ErrFenced) {
		t.Errorf("a write to the old source: %v", err)
	}
	if must(b.LeaseRevoke(t.Context(), lease)); b.list(0).Count != int64(len(written)) {
		t.Errorf("the lease has left %v", b.list(0))
	}
}

func TestSwitchAndBack(t *testing.T) { virtual.Test(t, testSwitchAndBack) }

func testSwitchAndBack(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	ended := must(a.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600})).ID
	must(a.tryPut("x", ended))
	b.promote(follow.Request{})
	must(b.LeaseRevoke(t.Context(), ended))
	a.awaitFinding(verdict.Fenced)
	a.stop()
	a.follows(b).start().awaitState(kv.Following)
	a.awaitAllWell()
	a.promote(follow.Request{})
	if _, err := a.tryPut("y", ended); !errors.Is(err, kv.ErrLeaseNotFound) {
		t.Errorf("a put with a lease that the other cluster has revoked: %v", err)
	}
	b.awaitState(kv.Following)
	b.requireEqual(a, kv.FirstRevision)
}

func TestForcedPromotion(t *testing.T) { virtual.Test(t, testForcedPromotion) }

func testForcedPromotion(t *testing.T) {
	a := newCluster(t, "a").start()
	last := a.put("kept")
	b := newCluster(t, "b").follows(a).start()
	_, err := b.Promote(t.Context(), follow.Request{Force: true})
	if !errors.Is(err, kv.ErrInvalid) {
		t.Fatalf("forced beside a running source: %v", err)
	}
	b.stop()
	lost := a.put("lost")
	a.stop()
	restoredNow := kv.RevisionOfTime(time.Now())
	result := b.start().promote(follow.Request{Force: true})
	if result.Revision != last || result.Loss == nil || b.put("new") != result.Loss.RaisedTo+1 ||
		result.Loss.RaisedTo < restoredNow || result.Loss.RaisedTo > kv.RevisionOfTime(time.Now()) {
		t.Errorf("promoted with %+v, and has %v", result, b.list(0))
	}
	watch := b.watch(lost + 1)
	defer watch.Close()
	if resp := must(watch.Next(t.Context())); resp.Compacted == 0 {
		t.Errorf("a watcher of the source goes on with %v", resp)
	}
	a.start().awaitState(kv.Fenced)
}

func (c *cluster) awaitStartOver(why string) {
	c.t.Helper()
	c.await("a new copy", func(st *kv.FollowStatus) bool {
		return st.State == kv.Following && strings.Contains(st.StartedOver, why)
	})
}

func TestSourceCompactsPast(t *testing.T) { virtual.Test(t, testSourceCompactsPast) }

func testSourceCompactsPast(t *testing.T) {
	a := newCluster(t, "a").start()
	a.put("deleted", "x")
	b := newCluster(t, "b").follows(a).start()
	b.stop()
	must(kv.Delete(t.Context(), a, kv.DeleteRequest{Range: kv.PointRange([]byte("deleted"))}))
	floor := a.put("x", "y")
	must(a.Compact(t.Context(), floor))
	b.start().awaitStartOver("-3.compacted.db")
	b.requireEqual(a, floor)
	b.stop()
	must(a.Compact(t.Context(), must(a.BumpRevision(t.Context(), 1000))))
	b.start().awaitStartOver("-7.compacted.db") // the identity shows that this is no restore
	if kept := must(b.server.Status(t.Context())).Follow.Kept; len(kept) != 2 {
		t.Errorf("it keeps %q", kept)
	}
}

// TestSourceIsRestored takes the follower back to lower revisions, and below its compaction.
func TestSourceIsRestored(t *testing.T) { virtual.Test(t, testSourceIsRestored) }

func testSourceIsRestored(t *testing.T) {
	a, backup := newCluster(t, "a").start(), t.TempDir()
	a.put("x")
	a.stop()
	if err := os.CopyFS(backup, os.DirFS(a.config.Dir)); err != nil {
		t.Fatal(err)
	}
	b := newCluster(t, "b").follows(a.start()).start()
	last := b.put("x", "y", "z", "x", "y", "z")
	must(b.Compact(t.Context(), last))
	b.read(b.watch(last), last)
	a.stop()
	a.config.Dir = backup
	a.start()
	b.startOver("restored")
	b.requireEqual(a, kv.FirstRevision)
	if b.promote(follow.Request{}); b.put("next") != 4 {
		t.Errorf("after the promotion it has %v", b.list(0))
	}
	saved := must(os.Open(filepath.Join(b.config.Dir, "before-start-over-8.db")))
	defer func() { _ = saved.Close() }()
	if sum := must(etcdfile.Read("saved", saved, etcdfile.Sink{})); sum.Versions != 3 {
		t.Errorf("it has saved %+v", sum)
	}
}

// loseLastWrites returns a source that has lost its puts of z and tick, and a stopped follower that
// has them. Their first pages of keys are the same.
func loseLastWrites(t *testing.T) (_, _ *cluster) {
	a, backup := newCluster(t, "a").start(), t.TempDir()
	for _, key := range []byte("abcz") {
		must(kv.Put(t.Context(), a, kv.PutRequest{Key: []byte{key}, Value: make([]byte, 1<<20)}))
	}
	a.put("tick", "y")
	a.stop()
	if err := os.CopyFS(backup, os.DirFS(a.config.Dir)); err != nil {
		t.Fatal(err)
	}
	a.start().put("z", "tick")
	b := newCluster(t, "b").follows(a).start()
	b.stop()
	a.stop()
	a.config.Dir = backup
	return a.start(), b
}

func TestSourceSkipsLostWrites(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testSourceSkipsLostWrites)
}

func testSourceSkipsLostWrites(t *testing.T) {
	a, b := loseLastWrites(t)
	must(a.BumpRevision(t.Context(), 1000))
	b.start().startOver("its keys differ")
}

func TestSourceDiffersBeforeItsLastWrite(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testSourceDiffersBeforeItsLastWrite)
}

func testSourceDiffersBeforeItsLastWrite(t *testing.T) {
	a, b := loseLastWrites(t)
	a.put("y", "tick")
	if _, err := b.start().Promote(t.Context(), follow.Request{}); err == nil {
		t.Fatal("it is promoted")
	}
	b.startOver("its keys differ")
}

func TestDryRunFindsDirectWriters(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testDryRunFindsDirectWriters)
}

func testDryRunFindsDirectWriters(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	var writer sync.WaitGroup
	var done atomic.Bool
	writer.Go(func() {
		for !done.Load() {
			a.put("direct")
		}
	})
	result := b.promote(follow.Request{DryRun: true, ObserveSeconds: 1})
	done.Store(true)
	writer.Wait()
	if result.State != kv.Following || !slices.Equal(result.Writers.Keys, []string{`"direct"`}) {
		t.Errorf("%+v with %+v", result, result.Writers)
	}
}

func TestOnlyOneFollowerIsPromoted(t *testing.T) { virtual.Test(t, testOnlyOneFollowerIsPromoted) }

func testOnlyOneFollowerIsPromoted(t *testing.T) {
	a := newCluster(t, "a").start()
	b, c := newCluster(t, "b").follows(a).start(), newCluster(t, "c").follows(a).start()
	b.promote(follow.Request{})
	if _, err := c.Promote(t.Context(), follow.Request{}); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("the second promotion: %v", err)
	}
	_, err := b.Promote(t.Context(), follow.Request{Cancel: true})
	if !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("calling off a finished promotion: %v", err)
	}
}

func TestClusterWithKeysDoesNotFollow(t *testing.T) {
	virtual.Test(t, testClusterWithKeysDoesNotFollow)
}

func testClusterWithKeysDoesNotFollow(t *testing.T) {
	a, b := newCluster(t, "a").start(), newCluster(t, "b").start()
	b.put("own")
	b.stop()
	err := b.follows(a).launch()
	if err == nil || !strings.Contains(err.Error(), "only a new one") {
		t.Errorf("it starts with %v", err)
	}
	b.stop()
	if b.config.Follow = nil; b.start().list(0).Count != 1 {
		t.Errorf("it has %v", b.list(0))
	}
}

// TestFollowsRareWrites: negative leases and keys that a revision changes twice are copied from the
// snapshot, and replayed from the watch.
func TestFollowsRareWrites(t *testing.T) { virtual.Test(t, testFollowsRareWrites) }

func testFollowsRareWrites(t *testing.T) {
	a := newCluster(t, "a").start()
	write := func(leases ...kv.LeaseID) {
		for _, id := range leases {
			must(a.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: id, TTL: 600}))
			must(a.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{
				{Put: &kv.PutRequest{Key: []byte("y")}},
				{Delete: &kv.DeleteRequest{Range: kv.Range{Start: []byte("x")}}},
				{Put: &kv.PutRequest{Key: []byte("x"), Lease: id}},
			}}))
		}
	}
	write(1, -1)
	b := newCluster(t, "b").follows(a).start()
	b.requireEqual(a, kv.FirstRevision)
	write(2, -2)
	b.requireEqual(a, kv.FirstRevision)
	if saved := must(filepath.Glob(filepath.Join(b.config.Dir, "before-start-*"))); len(saved) > 0 {
		t.Errorf("it has started over: %v", saved)
	}
}

// TestReplayedLeasesAreSound: no shard is told of them, not even one that is split off later.
func TestReplayedLeasesAreSound(t *testing.T) { virtual.Test(t, testReplayedLeasesAreSound) }

func testReplayedLeasesAreSound(t *testing.T) {
	a := newCluster(t, "a").start()
	lease := must(a.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 600})).ID
	must(a.tryPut("a", lease))
	must(a.tryPut("z", lease))
	b := newCluster(t, "b").follows(a).start()
	b.promote(follow.Request{})
	must(b.SplitShard(t.Context(), []byte("m")))
	for len(must(b.server.Status(t.Context())).Shards) < 3 {
		b.put("y")
	}
	b.stop()
	if problems := must(repair.Check(b.config.Dir, func(_, _ int64) {})); len(problems) > 0 {
		t.Error(problems)
	}
}
