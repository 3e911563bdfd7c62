package server_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/overview"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func (c *cluster) awaitSource(want kv.SourceFence) {
	c.t.Helper()
	c.await(string(want), func(st *kv.FollowStatus) bool { return st.SourceFence == want })
}

// awaitObstacle waits for a verdict with an obstacle that has a text, or else with none.
func (c *cluster) awaitObstacle(text string) {
	c.t.Helper()
	c.await("the obstacle "+text, func(st *kv.FollowStatus) bool {
		return st.Verdict != nil && st.Verdict.Promotable == (text == "") &&
			strings.Contains(strings.Join(st.Verdict.Obstacles, ""), text)
	})
}

// loseTo stops a primary after a write that its standby lacks, and promotes that by force.
func (c *cluster) loseTo(standby *cluster) {
	standby.list(0)
	standby.stop()
	c.put("lost in " + c.config.Name)
	c.stop()
	if loss := standby.start().promote(follow.Request{Force: true}).Loss; !loss.CurrentAt.IsZero() {
		c.t.Errorf("after a restart it claims %+v", loss)
	}
}

func (c *cluster) requireLostWriteSaved() {
	c.t.Helper()
	found := false
	for _, path := range must(filepath.Glob(filepath.Join(c.config.Dir, "before-start-*.db"))) {
		file := strings.NewReader(string(must(os.ReadFile(path))))
		must(etcdfile.Read(path, file, etcdfile.Sink{Version: func(v *etcdfile.Version) error {
			found = found || string(v.Key) == "lost in "+c.config.Name
			return nil
		}}))
	}
	if !found {
		c.t.Error("no file has the lost write")
	}
}

func (c *cluster) returnAsStandbyOf(primary *cluster) {
	c.t.Helper()
	if rev, err := c.follows(primary).start().tryPut("early", 0); err == nil &&
		rev < primary.list(0).Revision {
		c.t.Errorf("it takes a write of its own, at %v", rev)
	}
	c.awaitObstacle("")
	c.requireEqual(primary, primary.put("new"))
	c.requireLostWriteSaved()
}

func TestRepairedPrimariesFollow(t *testing.T) { virtual.Test(t, testRepairedPrimariesFollow) }

func testRepairedPrimariesFollow(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	a.loseTo(b)
	a.returnAsStandbyOf(b)
	b.awaitSource(kv.SourceFollows)
	b.loseTo(a)
	b.config.Client = virtual.Address() // so a can't fence it, and its follow is the old one
	b.returnAsStandbyOf(a)
}

func TestRecoveredPrimaryFollowsRecoveredSuccessor(t *testing.T) {
	virtual.Test(t, testRecoveredPrimaryFollowsRecoveredSuccessor)
}

func testRecoveredPrimaryFollowsRecoveredSuccessor(t *testing.T) {
	a := newCluster(t, "a").start()
	a.put("shared")
	b := newCluster(t, "b").follows(a).start()
	a.loseTo(b)
	b.stop()
	must(repair.Recover(a.config.Dir))
	must(repair.Recover(b.config.Dir))
	a.returnAsStandbyOf(b.start())
	b.awaitSource(kv.SourceFollows)
}

func TestSplitPrimarySavesItsKeys(t *testing.T) { virtual.Test(t, testSplitPrimarySavesItsKeys) }

func testSplitPrimarySavesItsKeys(t *testing.T) {
	a := newCluster(t, "a")
	a.config.InitialShards = 2
	b := newCluster(t, "b").follows(a.start()).start()
	a.loseTo(b)
	a.follows(b).start().await("the advice", func(st *kv.FollowStatus) bool {
		return st.State == kv.Fenced && strings.Contains(st.Problem, "aside")
	})
	a.requireLostWriteSaved()
	var view overview.View
	view.Follow = must(a.server.Status(t.Context())).Follow
	if text := view.FollowText(); !strings.HasPrefix(text, "earlier keys: ") {
		t.Errorf("the status lists no files: %q", text)
	}
	a.stop()
	a.config.Dir, a.config.InitialShards = t.TempDir(), 1
	a.start().requireEqual(b, b.put("new"))
}

func TestFencedWatchesEnd(t *testing.T) { virtual.Test(t, testFencedWatchesEnd) }

func testFencedWatchesEnd(t *testing.T) {
	a, h := newCluster(t, "a").start(), newTenantHost(t, "h")
	shop := h.create("shop", kvjson.TenantChange{})
	b := newCluster(t, "b").follows(a).start()
	h.create("next", h.asSource("shop"))
	h.awaitTenant("next", kv.Following, "")
	watches := []kv.WatchStream{a.watch(0), shop.watch(0)}
	if found := b.promote(follow.Request{}).Clients.Watches; found == nil || *found == 0 {
		t.Error("the promotion does not report the watch")
	}
	must(h.root.PromoteTenant(t.Context(), "next", follow.Request{}))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for _, watch := range watches {
		var err error
		for err == nil {
			_, err = watch.Next(ctx)
		}
		if watch.Close(); !errors.Is(err, kv.ErrFenced) {
			t.Errorf("a watch ends with %v", err)
		}
	}
}

func TestOwnWatchIsNoClient(t *testing.T) { virtual.Test(t, testOwnWatchIsNoClient) }

func testOwnWatchIsNoClient(t *testing.T) {
	a, b := newCluster(t, "a").start(), newCluster(t, "b")
	b.config.Follow = []string{a.config.Client, newBalancer(t, a.config.Client).address}
	defer b.stop() // before the balancer
	b.start().awaitObstacle("")
	b.await("no other watch", func(*kv.FollowStatus) bool {
		found := b.promote(follow.Request{DryRun: true, ObserveSeconds: 0.01}).Clients.Watches
		return found != nil && *found == 0
	})
}

func TestOldAddressLeadsElsewhere(t *testing.T) { virtual.Test(t, testOldAddressLeadsElsewhere) }

func testOldAddressLeadsElsewhere(t *testing.T) {
	a, other := newCluster(t, "a").start(), newCluster(t, "other")
	b := newCluster(t, "b").follows(a).start()
	b.promote(follow.Request{})
	b.awaitSource(kv.SourceFenced)
	a.stop()
	other.config.Client = a.config.Client
	other.start()
	b.awaitSource(kv.SourceWasFenced)
	b.stop()
	b.start().put("follow has stayed")
	if _, err := b.Promote(t.Context(), follow.Request{Fence: true}); err == nil {
		t.Error("it has fenced another cluster")
	}
	other.put("not fenced")
	b.promote(follow.Request{SourceGone: true})
	b.awaitSource(kv.SourceGone)
}

func TestVerdictTurnsBad(t *testing.T) { virtual.Test(t, testVerdictTurnsBad) }

func testVerdictTurnsBad(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	newCluster(t, "c").follows(b).start().awaitObstacle("can't be fenced")
	b.awaitObstacle("")
	a.stop()
	b.awaitObstacle(a.config.Client)
	if !strings.Contains(b.metrics(), "\nmiruvor_follow_promotable 0\n") {
		t.Error("the metric does not tell")
	}
	b.awaitFinding(verdict.FollowInterrupted)
	loss := b.promote(follow.Request{Force: true}).Loss
	b.stop()
	if again := b.start().promote(follow.Request{}); loss.CurrentAt.IsZero() ||
		!again.Loss.CurrentAt.Equal(loss.CurrentAt) || again.SourceFence != kv.SourceUnknown {
		t.Errorf("first %+v, then %+v with %+v", loss, again, again.Loss)
	}
	b.awaitFinding(verdict.SourceUnknown)
	b.promote(follow.Request{SourceGone: true})
	b.awaitSource(kv.SourceGone)
	b.awaitAllWell()
}

func (c *cluster) metrics() string {
	resp := send(c.t, must(http.NewRequest("GET", "http://"+c.config.Client+"/metrics", nil)))
	defer func() { _ = resp.Body.Close() }()
	return string(must(io.ReadAll(resp.Body)))
}

func TestStrayStopsPromotion(t *testing.T) { virtual.Test(t, testStrayStopsPromotion) }

func testStrayStopsPromotion(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	b.stop()
	b.config.Follow = append(b.config.Follow, b.config.Client)
	b.start().awaitObstacle("the follower itself")
	b.awaitFinding(verdict.SourceStray)
	b.awaitFinding(verdict.NotPromotable)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second) // it waits for a repair
	defer cancel()
	if _, err := b.Promote(ctx, follow.Request{}); err == nil {
		t.Error("it is promoted against its verdict")
	}
	a.put("not fenced")
	b.stop()
	b.config.Follow = b.config.Follow[:1]
	b.start().awaitObstacle("")
	b.awaitAllWell()
}

func TestBumpedOldSourceIsFencedOnRequest(t *testing.T) {
	virtual.Test(t, testBumpedOldSourceIsFencedOnRequest)
}

func testBumpedOldSourceIsFencedOnRequest(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	a.loseTo(b)
	b.stop()
	must(a.start().BumpRevision(t.Context(), follow.ForcedBump+10))
	b.start().awaitSource(kv.SourceWritable)
	a.put("not fenced")
	b.awaitFinding(verdict.SourceInUse)
	a.stop() // which is one remedy, and leaves only a notice
	b.awaitFinding(verdict.SourceUnknown)
	a.start()
	b.awaitFinding(verdict.SourceInUse)
	b.promote(follow.Request{Fence: true})
	a.awaitState(kv.Fenced)
	b.awaitAllWell()
}

func TestOldSourceDeniesAccess(t *testing.T) { virtual.Test(t, testOldSourceDeniesAccess) }

func testOldSourceDeniesAccess(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	b.stop()
	a.addRoot("root")
	if err := a.SetAuth(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	b.start().awaitObstacle("--follow-user")
	for _, req := range []follow.Request{{Force: true}, {}} {
		if got := b.promote(req).SourceFence; got != kv.SourceDenied {
			t.Errorf("%+v finds the source %s", req, got)
		}
	}
	b.awaitSource(kv.SourceDenied)
	b.awaitFinding(verdict.SourceInUse)
	b.stop()
	b.config.FollowUser = "root:" + hostPassword
	b.start().awaitSource(kv.SourceFenced)
	b.awaitAllWell()
}
