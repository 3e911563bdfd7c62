package server_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// swapShard stops the cluster, and gives it a shard's replica from a directory of another moment.
// It is then like a survivor on which some replicas have lagged.
func (c *cluster) swapShard(shard kv.ShardID, dir string) {
	c.stop()
	swap := func(to engine.Engine) error {
		b := to.NewBatch()
		read := func(_ *datadir.Dir, from engine.Reader, _ datadir.Logs) error {
			for _, span := range keyspace.Spans(shard, kv.Range{}) {
				must(0, b.DeleteRange(span.Start, span.End))
				it := must(from.NewIter(span.Start, span.End))
				for more := it.First(); more; more = it.Next() {
					must(0, b.Set(it.Key(), it.Value()))
				}
				must(0, it.Close())
			}
			return nil
		}
		return errors.Join(datadir.ReadStopped(dir, read), b.Commit(), to.Flush())
	}
	dropLog := func(log *raftlog.Log) error { return errors.Join(log.Remove(shard), log.Sync()) }
	must(0, datadir.WithLock(vfs.Default, c.config.Dir, func(d *datadir.Dir) error {
		return errors.Join(d.WithEngine(engine.Options{}, swap), d.WithLog(dropLog))
	}))
}

// forceAndPut promotes a cluster by force unless it is a primary, and writes after a revision.
func (c *cluster) forceAndPut(after kv.Revision) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	if _, err := c.Promote(ctx, follow.Request{Force: true}); err != nil {
		c.t.Fatal(err)
	}
	if rev := c.put("next"); rev <= after {
		c.t.Errorf("it goes on at %v, after %v", rev, after)
	}
}

// spoilClocks lets time pass until no revisions are taken from it.
func spoilClocks() { virtual.Wait(100 * 365 * 24 * time.Hour) }

func TestMissedForcedPromotionWithoutClocks(t *testing.T) {
	suite.SkipUnlessLong(t)
	virtual.Test(t, testMissedForcedPromotionWithoutClocks)
}

func testMissedForcedPromotionWithoutClocks(t *testing.T) {
	spoilClocks()
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	survivor := b.copyDir()
	a.stop()
	b.promote(follow.Request{Force: true})
	lost := b.put("lost")
	b.stop()
	b.config.Dir = survivor
	recoveries["plan"](b)
	b.start().forceAndPut(lost)
}

// The system shard has the whole promotion, perhaps only in its log. The keys are from before.
func TestKeysMissForcedPromotionWithoutClocks(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for name, crashes := range map[string]bool{"stopped": false, "crashed": true} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			b := newCluster(t, "b").follows(a).start()
			older := b.copyDir()
			a.stop()
			b.promote(follow.Request{Force: true})
			lost := b.put("lost")
			if crashes {
				b.config.Dir = b.crashedDir()
			}
			b.swapShard(1, older)
			spoilClocks()
			recoveries["plan"](b)
			b.start().forceAndPut(lost)
		})
	}
}

// The keys have the whole promotion, and the system shard none of it.
func TestSystemShardMissesPromotion(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for name, c := range map[string]struct{ force, split bool }{
		"switch": {}, "forced": {force: true}, "split": {force: true, split: true},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			b := newCluster(t, "b").follows(a).start()
			older := b.copyDir()
			if c.force {
				a.stop()
			}
			if b.promote(follow.Request{Force: c.force}); c.split {
				must(b.SplitShard(t.Context(), []byte("m")))
			}
			last := b.put("a", "z")
			b.swapShard(kv.SystemShard, older)
			recoveries["alone"](b)
			b.spawn()
			b.awaitState(kv.Primary)
			if b.forceAndPut(last); b.list(0).Count != 3 {
				t.Errorf("it has %v", b.list(0).KVs)
			}
			if c.force {
				a.start()
			}
			a.awaitFenced()
			b.awaitAllWell()
		})
	}
}

// Each restart of a standby is a new epoch of following.
func TestSystemShardMissesSessions(t *testing.T) {
	suite.SkipUnlessLong(t)
	virtual.Test(t, testSystemShardMissesSessions)
}

func testSystemShardMissesSessions(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	older := b.copyDir()
	for range 3 {
		b.restartIn(b.config.Dir)
		b.requireEqual(a, kv.FirstRevision)
	}
	last := a.put("lost")
	b.swapShard(kv.SystemShard, older)
	a.stop()
	recoveries["plan"](b)
	b.start().forceAndPut(last)
}

// The same with --lost, for either shard.
func TestRevivedShardMissesPromotion(t *testing.T) {
	suite.SkipUnlessLong(t)
	t.Parallel()
	for _, shard := range []kv.ShardID{kv.SystemShard, 1} {
		virtual.Run(t, shard.String(), func(t *testing.T) {
			a := newCluster(t, "a").start()
			b, second := newCluster(t, "b").follows(a).start(), newCluster(t, "second").follows(a)
			second.config.Join = []string{b.config.Peer}
			second.start()
			b.awaitVerdict("two voters", func(v *verdict.Verdict) bool {
				return len(v.Quorums[0].Voters) == 2 && len(v.Quorums[1].Voters) == 2
			})
			older := b.copyDir()
			a.stop()
			b.promote(follow.Request{Force: true})
			lost := b.put("lost")
			b.swapShard(shard, older)
			second.stop()
			spoilClocks()
			must(repair.RecoverShards(b.config.Dir, repair.Loss{Nodes: []string{"second"}}))
			b.spawn()
			b.awaitState(kv.Primary)
			b.forceAndPut(lost)
		})
	}
}
