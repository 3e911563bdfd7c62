package server_test

import (
	"os"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/datadir"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// plan stops a cluster of one node, and returns a plan for its recovery.
func (c *cluster) plan() *recovery.Plan {
	c.stop()
	reports := []*recovery.Report{must(repair.ReadReport(c.config.Dir))}
	return must(recovery.NewPlan(reports, nil, kv.RevisionOfTime(time.Now())))
}

// An operator applies a plan, puts the kept copy back, and applies the same plan again.
func TestPlanAppliedTwiceNeverGoesBack(t *testing.T) {
	virtual.Test(t, testPlanAppliedTwiceNeverGoesBack)
}

func testPlanAppliedTwiceNeverGoesBack(t *testing.T) {
	a := newTenantHost(t, "a")
	before := a.create("shop", kvjson.TenantChange{}).put("kept")
	plan, seen := a.plan(), map[string]kv.Revision{}
	for run := range 2 {
		must(0, repair.ApplyPlan(a.config.Dir, plan))
		a.start()
		for _, user := range []string{"root", "shop"} {
			client := a.as(user, "")
			rev := client.put("new")
			if rev <= seen[user] {
				t.Fatalf("%s goes on at %v, after %v", user, rev, seen[user])
			}
			if run > 0 {
				stream := must(client.Watch(t.Context()))
				must(stream.Add(kv.WatchRequest{Range: kv.PrefixRange(nil), From: seen[user]}))
				if resp := must(stream.Next(t.Context())); resp.Compacted == 0 {
					t.Errorf("%s: a watch that has seen the first run gets %+v", user, resp)
				}
				stream.Close()
			}
			seen[user] = client.put("lost", "lost")
		}
		if got := a.as("shop", "").list(before); len(got.KVs) != 1 {
			t.Errorf("the history has %v", got.KVs)
		}
		a.stop()
		kept := datadir.KeptCopies(a.config.Dir)[0]
		a.config.Dir = t.TempDir() + "/back"
		must(0, os.Rename(kept, a.config.Dir))
		virtual.Wait(time.Second)
	}
}

// Neither a cluster that takes no writes nor a standby is held up by the raise.
func TestPlanForClustersThatTakeNoWrites(t *testing.T) {
	virtual.Test(t, testPlanForClustersThatTakeNoWrites)
}

func testPlanForClustersThatTakeNoWrites(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	b.put("kept")
	b.list(0)
	must(0, repair.ApplyPlan(b.config.Dir, b.plan()))
	b.start()
	client := must(etcdclient.New(etcdclient.Options{
		Dial: virtual.Dial, Endpoints: []string{"http://" + a.config.Client},
	}))
	defer client.Close()
	must(client.RaiseAlarm(t.Context(), kv.Alarm{Node: 1, Kind: kv.AlarmNoSpace}))
	must(0, repair.ApplyPlan(a.config.Dir, a.plan()))
	if got := a.start().list(0); len(got.KVs) != 1 {
		t.Errorf("it has %v", got.KVs)
	}
}

// recoveries are the ways to recover a stopped cluster of one node.
var recoveries = map[string]func(*cluster){
	"plan":  func(c *cluster) { must(0, repair.ApplyPlan(c.config.Dir, c.plan())) },
	"alone": func(c *cluster) { must(repair.Recover(c.config.Dir)) },
	"twice": func(c *cluster) {
		must(repair.Recover(c.config.Dir))
		must(0, repair.ApplyPlan(c.config.Dir, c.plan()))
	},
}

func TestRecoveredStandbyIsForced(t *testing.T) {
	t.Parallel()
	for name, recoverIt := range recoveries {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			last := a.put("shared")
			b := newCluster(t, "b").follows(a).start()
			b.stop()
			a.stop()
			recoverIt(b)
			if r := b.start().promote(follow.Request{Force: true}); r.Revision != last {
				t.Errorf("it names revision %v of the source, which is at %v", r.Revision, last)
			}
			a.start().awaitFenced()
		})
	}
}

// The promotion is only in the log, and later writes may have been on the lost nodes.
func TestCrashedSuccessorSkipsRevisions(t *testing.T) {
	virtual.Test(t, testCrashedSuccessorSkipsRevisions)
}

func testCrashedSuccessorSkipsRevisions(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	b.stop() // which flushes the mode of a standby
	b.start().promote(follow.Request{})
	crashed := b.crashedDir()
	lost := b.put("lost")
	b.stop()
	b.config.Dir = crashed
	must(repair.Recover(crashed))
	if next := b.start().put("next"); next <= lost {
		t.Errorf("it goes on at %v, after %v", next, lost)
	}
}

// crashedDir returns a copy of the directory, as a kill would leave it.
func (c *cluster) crashedDir() string {
	dir := c.t.TempDir()
	virtual.Wait(time.Second)
	must(0, os.CopyFS(dir, os.DirFS(c.config.Dir)))
	return dir
}

func TestRecoveredStandbyGoesOn(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"idle", "written", "compacted"} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newTenantHost(t, "a")
			a.root.put("kept")
			a.create("shop", kvjson.TenantChange{}).put("kept")
			b, count := a.standBy(newCluster(t, "b")), 1
			b.awaitKeys("shop", "", count)
			must(0, repair.ApplyPlan(b.config.Dir, b.plan()))
			for _, user := range []string{"root", "shop"} {
				if client := a.as(user, ""); name != "idle" {
					count = 3
					if last := client.put("new", "newer"); name == "compacted" {
						must(client.Compact(t.Context(), last))
					}
				}
			}
			b.spawn()
			for _, user := range []string{"root", "shop"} {
				b.awaitKeys(user, "", count)
				a.as(user, "").put("last")
				b.awaitKeys(user, "", count+1)
			}
			b.awaitPromotable()
		})
	}
}

func TestRecoveredStandbyKeepsItsKeysFromRollback(t *testing.T) {
	t.Parallel()
	for name, later := range map[string][]string{"behind": nil, "ahead": {"1", "2", "3"}} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			a.put("a")
			old := a.copyDir()
			b := newCluster(t, "b").follows(a).start()
			b.put("kept")
			b.list(0)
			must(0, repair.ApplyPlan(b.config.Dir, b.plan()))
			a.restartIn(old)
			a.put(later...)
			b.start().startOver("restored or replaced")
		})
	}
}

// After a crash, the last revisions that a standby has replayed are only in its log.
func TestCrashedStandbyIsRecovered(t *testing.T) {
	t.Parallel()
	for name, isRolledBack := range map[string]bool{"sound source": false, "rollback": true} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			a.put("a")
			old := a.copyDir()
			b := newCluster(t, "b").follows(a).start()
			b.put("kept")
			b.list(0)
			crashed := b.crashedDir()
			b.stop()
			b.config.Dir = crashed
			reports := []*recovery.Report{must(repair.ReadReport(crashed))}
			plan := must(recovery.NewPlan(reports, nil, kv.RevisionOfTime(time.Now())))
			must(0, repair.ApplyPlan(crashed, plan))
			if isRolledBack {
				a.restartIn(old)
				b.start().startOver("restored or replaced")
				return
			}
			if got := b.start().list(0); len(got.KVs) != 2 {
				t.Errorf("it has %v", got.KVs)
			}
		})
	}
}

func TestRecoveredStandbyKeepsTenantFromRollback(t *testing.T) {
	virtual.Test(t, testRecoveredStandbyKeepsTenantFromRollback)
}

func testRecoveredStandbyKeepsTenantFromRollback(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("old", kvjson.TenantChange{})
	old := a.copyDir()
	a.create("shop", kvjson.TenantChange{}).put("kept")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 1)
	must(0, repair.ApplyPlan(b.config.Dir, b.plan()))
	a.restartIn(old)
	b.start().awaitProblem("lacks a tenant")
	b.root.promote(follow.Request{Force: true})
	b.awaitKeys("shop", "", 1)
}
