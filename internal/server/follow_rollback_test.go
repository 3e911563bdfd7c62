package server_test

import (
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func TestOldPrimaryKeepsKeysFromEmptySuccessor(t *testing.T) {
	virtual.Test(t, testOldPrimaryKeepsKeysFromEmptySuccessor)
}

func testOldPrimaryKeepsKeysFromEmptySuccessor(t *testing.T) {
	a := newCluster(t, "a").start()
	a.put("kept")
	b := newCluster(t, "b").follows(a).start()
	b.promote(follow.Request{})
	a.stop()
	b.stop()
	b.config.Dir, b.config.Follow = t.TempDir(), nil
	b.start().put("other")
	a.follows(b).spawn()
	a.awaitProblem("has come up empty")
	own := must(a.Range(t.Context(), kv.RangeRequest{Serializable: true}))
	if len(own.KVs) != 1 || string(own.KVs[0].Key) != "kept" {
		t.Errorf("the old primary has %v", own)
	}
}

func TestStandbyKeepsKeysFromCompactedRollback(t *testing.T) {
	virtual.Test(t, testStandbyKeepsKeysFromCompactedRollback)
}

func testStandbyKeepsKeysFromCompactedRollback(t *testing.T) {
	a := newCluster(t, "a").start()
	a.put("old")
	old := a.copyDir()
	kept := a.put("kept", "too")
	b := newCluster(t, "b").follows(a).start()
	b.requireEqual(a, kept)
	b.stop()
	a.restartIn(old)
	must(a.Compact(t.Context(), a.put("1", "2", "3", "4", "5")))
	b.start().startOver("restored or replaced")
	b.requireEqual(a, a.put("6"))
}

func TestStandbyKeepsTenantFromRollback(t *testing.T) {
	virtual.Test(t, testStandbyKeepsTenantFromRollback)
}

func testStandbyKeepsTenantFromRollback(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("old", kvjson.TenantChange{})
	old := a.copyDir()
	a.create("shop", kvjson.TenantChange{}).put("kept")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 1)
	a.restartIn(old)
	b.awaitProblem("--start-over")
	b.root.promote(follow.Request{Force: true})
	b.awaitKeys("shop", "", 1)
}

func (c *cluster) awaitProblem(text string) {
	c.await(text, func(st *kv.FollowStatus) bool { return strings.Contains(st.Problem, text) })
}
