package server_test

import (
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// stopAndRestore replaces the cluster's directory by a restored backup.
func (h tenantHost) stopAndRestore() { h.restore(h.root.backUp(), repair.Backup{}) }

// startAndBlock starts a cluster that must not serve, and waits for a reason with a text.
func (c *cluster) startAndBlock(text string) {
	c.t.Helper()
	c.spawn()
	for end := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		st := must(c.server.Status(c.t.Context()))
		if strings.Contains(st.Waiting, text) {
			return
		}
		if st.Ready || time.Now().After(end) {
			c.t.Fatalf("it is ready (%v), or waits for %q", st.Ready, st.Waiting)
		}
	}
}

func (c *cluster) awaitDoubt(text string) {
	c.t.Helper()
	c.await(text, func(st *kv.FollowStatus) bool {
		return strings.Contains(st.Problem, text) && st.SourceFence != kv.SourceFollows
	})
}

func TestStandbySavesTenantWhoseIDWasReused(t *testing.T) {
	virtual.Test(t, testStandbySavesTenantWhoseIDWasReused)
}

func testStandbySavesTenantWhoseIDWasReused(t *testing.T) {
	a, earlier := newTenantHost(t, "a"), t.TempDir()
	a.create("shop", kvjson.TenantChange{})
	a.stop()
	must(0, os.CopyFS(earlier, os.DirFS(a.config.Dir)))
	a.start()
	a.root = a.as("root", "")
	a.create("late", kvjson.TenantChange{}).put("kept")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("late", "", 1)
	a.stop()
	b.awaitObstacle(a.config.Client)

	address := a.config.Client
	a.config.Dir, a.config.Client = earlier, virtual.Address() // unseen by b
	a.start()
	a.root = a.as("root", "")
	a.create("probe", kvjson.TenantChange{})
	must(0, a.root.DeleteTenant(t.Context(), "probe"))
	a.stop()
	a.config.Client = address
	a.start()
	b.await("the tenant's file", func(st *kv.FollowStatus) bool {
		return strings.Contains(strings.Join(st.Kept, ""), "-shard-")
	})
}

func TestRestoredPrimaryHeedsRefusal(t *testing.T) {
	virtual.Test(t, testRestoredPrimaryHeedsRefusal)
}

func testRestoredPrimaryHeedsRefusal(t *testing.T) {
	a, b := newTenantHost(t, "a"), newTenantHost(t, "b")
	a.stopAndRestore()
	a.config.Follow = []string{b.config.Client}
	a.startAndBlock("--follow-user")
}

func TestOnlyFirstStartAfterRestoreServesUnanswered(t *testing.T) {
	virtual.Test(t, testOnlyFirstStartAfterRestoreServesUnanswered)
}

func testOnlyFirstStartAfterRestoreServesUnanswered(t *testing.T) {
	a, b := newTenantHost(t, "a"), newTenantHost(t, "b")
	a.create("shop", kvjson.TenantChange{})
	b.stop()
	a.stopAndRestore()
	a.follows(b.cluster).start()
	b.start()
	a.awaitDoubt("refuses to tell")
	b.stop()

	a.root, a.config.Follow = a.as("root", ""), nil
	a.stopAndRestore()
	a.start()
	a.as("shop", "").put("newer")
	a.stop()
	a.follows(b.cluster).startAndBlock("serves no client")
}

func TestNodeWithFollowJoinsRestoredCluster(t *testing.T) {
	virtual.Test(t, testNodeWithFollowJoinsRestoredCluster)
}

func testNodeWithFollowJoinsRestoredCluster(t *testing.T) {
	a, gone := newTenantHost(t, "a"), newCluster(t, "gone").start()
	a.root.put("kept")
	a.stopAndRestore()
	a.start()
	gone.stop()
	second := newCluster(t, "second").follows(gone)
	second.config.Join = []string{a.config.Peer}
	second.start()
	tenantHost{cluster: second}.as("root", "").put("served")
}

// switchedPair returns a primary and its standby. Each has the other in its settings.
func switchedPair(t *testing.T) (a, b *cluster) {
	b = newCluster(t, "b").start()
	a = newCluster(t, "a").follows(b).start()
	a.promote(follow.Request{})
	b.stop()
	b.follows(a).start().awaitObstacle("")
	a.awaitSource(kv.SourceFollows)
	return a, b
}

func TestRecoveredPrimaryFollowsWithoutSharedKeys(t *testing.T) {
	virtual.Test(t, testRecoveredPrimaryFollowsWithoutSharedKeys)
}

func testRecoveredPrimaryFollowsWithoutSharedKeys(t *testing.T) {
	a, b := switchedPair(t)
	a.loseTo(b)
	must(repair.Recover(a.config.Dir))
	a.returnAsStandbyOf(b)
}

func TestServingPrimaryKeepsItsKeysAfterDrill(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for name, choose := range map[string]func(a, b *cluster){
		"drill": func(a, b *cluster) {
			b.stop()
			a.disarm("")
			a.put("goes on")
		},
		"disaster": func(a, b *cluster) {
			b.promote(follow.Request{Fence: true})
			a.awaitObstacle("")
			a.requireLostWriteSaved()
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			a, b := switchedPair(t)
			a.loseTo(b)
			b.stop()
			a.start().put("served")
			b.start()
			a.awaitDoubt("keeps its keys")
			a.stop()
			a.start().awaitDoubt("keeps its keys")
			if a.awaitFenced(); !strings.Contains(a.metrics(), "\nmiruvor_follow_in_doubt 1") {
				t.Error("the metrics show no doubt")
			}
			choose(a, b)
		})
	}
}

func TestRestartedPrimaryKeepsItsKeysAfterDrill(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRestartedPrimaryKeepsItsKeysAfterDrill)
}

func testRestartedPrimaryKeepsItsKeysAfterDrill(t *testing.T) {
	a, b := switchedPair(t)
	a.loseTo(b)
	b.stop()
	for range 2 { // the first sample of a process does not know when its writes began
		a.start().put("served")
		a.stop()
	}
	b.start()
	a.start().awaitDoubt("keeps its keys")
}

// missSwitch promotes a standby as planned, and stops c with its directory from before that.
func (c *cluster) missSwitch(to *cluster) {
	earlier := c.t.TempDir()
	c.stop()
	must(0, os.CopyFS(earlier, os.DirFS(c.config.Dir)))
	c.start()
	to.list(0)
	to.promote(follow.Request{})
	c.stop()
	c.config.Dir = earlier
}

func TestPrimaryThatMissedItsFenceFollows(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testPrimaryThatMissedItsFenceFollows)
}

func testPrimaryThatMissedItsFenceFollows(t *testing.T) {
	a, b := switchedPair(t)
	a.missSwitch(b)
	a.start().awaitObstacle("")
	a.requireEqual(b, b.put("new"))
}

func TestPrimaryHeedsSuccessorOfSuccessor(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testPrimaryHeedsSuccessorOfSuccessor)
}

func testPrimaryHeedsSuccessorOfSuccessor(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	a.loseTo(b)
	c := newCluster(t, "c").follows(b).start()
	c.promote(follow.Request{})
	a.follows(b).start().awaitDoubt("a third one")
	a.awaitFenced()
	const gauge = "\nmiruvor_follow_in_doubt 1"
	if !strings.Contains(a.metrics(), gauge) || strings.Contains(c.metrics(), gauge) {
		t.Error("the metrics don't tell which cluster is in doubt")
	}
	a.stop()
	a.follows(c).start().awaitObstacle("")
	a.requireLostWriteSaved()
}

func TestOldPrimaryDropsNoSpace(t *testing.T) { virtual.Test(t, testOldPrimaryDropsNoSpace) }

func testOldPrimaryDropsNoSpace(t *testing.T) {
	a := newCluster(t, "a").start()
	b := newCluster(t, "b").follows(a).start()
	client := must(etcdclient.New(etcdclient.Options{
		Dial:      virtual.Dial,
		Endpoints: []string{"http://" + a.config.Client},
	}))
	defer client.Close()
	must(client.RaiseAlarm(t.Context(), kv.Alarm{Node: 1, Kind: kv.AlarmNoSpace}))
	b.promote(follow.Request{})
	a.stop()
	a.follows(b).start().awaitObstacle("")
	a.promote(follow.Request{})
	a.put("there is room")
}

// awaitFenced waits until a write is refused.
func (c *cluster) awaitFenced() {
	c.t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		if _, err := c.tryPut("refused", 0); err != nil || time.Now().After(end) {
			wantRefusal(c.t, err, kv.ErrFenced, "")
			return
		}
	}
}

// disarm is etcdctl alarm disarm, as a user or without one.
func (c *cluster) disarm(user string) {
	client := must(etcdclient.New(etcdclient.Options{
		Dial:      virtual.Dial,
		Endpoints: []string{"http://" + c.config.Client}, User: user, Password: hostPassword,
	}))
	defer client.Close()
	for _, a := range must(client.Alarms(c.t.Context())) {
		must(client.ClearAlarm(c.t.Context(), a))
	}
}

// A promoted cluster fences its old source by itself, and an operator may ask for that meanwhile.
func TestFenceIsRaisedTwiceAtOnce(t *testing.T) { virtual.Test(t, testFenceIsRaisedTwiceAtOnce) }

func testFenceIsRaisedTwiceAtOnce(t *testing.T) {
	a := newCluster(t, "a").start()
	client := must(etcdclient.New(etcdclient.Options{
		Dial:      virtual.Dial,
		Endpoints: []string{"http://" + a.config.Client},
	}))
	defer client.Close()
	fence := kv.Alarm{Node: kv.FenceMagic<<48 | 1, Kind: kv.AlarmCorrupt}
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			if _, err := client.RaiseAlarm(t.Context(), fence); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	a.awaitFenced()
}

func TestRestoredPrimaryGoesOnBesideStaleSuccessor(t *testing.T) {
	virtual.Test(t, testRestoredPrimaryGoesOnBesideStaleSuccessor)
}

func testRestoredPrimaryGoesOnBesideStaleSuccessor(t *testing.T) {
	a := newTenantHost(t, "a")
	a.root.put("shared")
	b := a.standBy(newCluster(t, "b"))
	b.awaitPromotable()
	a.stopAndRestore()
	b.root.promote(follow.Request{Force: true})
	b.stop()
	a = b.standBy(a.cluster)
	a.root.put("while b is down")
	b.start().awaitDoubt("--follow takes writes, and was restored")
	b.as("root", "").awaitFenced()
	a.awaitDoubt("--follow has fenced itself, and was promoted at")
	b.disarm("root")
	b.awaitDoubt("This cluster takes writes")
	for _, h := range []tenantHost{a, b} {
		h.stop()
		h.start().awaitDoubt("--follow takes writes")
		h.as("root", "").put("not fenced")
	}
}

func TestForceFencesTenantsThatMove(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testForceFencesTenantsThatMove)
}

func testForceFencesTenantsThatMove(t *testing.T) {
	a, third := newTenantHost(t, "a"), newTenantHost(t, "third")
	third.create("shop", kvjson.TenantChange{}).put("kept")
	a.create("in", third.asSource("shop"))
	a.create("out", kvjson.TenantChange{})
	a.create("stays", kvjson.TenantChange{})
	third.create("out", a.asSource("out"))
	a.awaitTenant("in", kv.Following, "")
	third.awaitTenant("out", kv.Following, "")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("out", "", 0)
	b.awaitKeys("stays", "", 0)
	must(third.root.PromoteTenant(t.Context(), "out", follow.Request{}))
	b.awaitObstacle("tenant in: it moves")
	b.awaitObstacle("tenant out: it moves")
	b.stop()
	a.stop()
	b.start()
	fenced := b.root.promote(follow.Request{Force: true}).FencedTenants
	if strings.Join(fenced, " ") != "in out" {
		t.Errorf("it names %q", fenced)
	}
	b.as("stays", "").put("new")
	for _, name := range fenced {
		b.awaitTenant(name, kv.Fenced, "alarm disarm")
		_, err := b.as(name, "").tryPut("forked", 0)
		wantRefusal(t, err, kv.ErrFenced, "")
	}
	b.disarm("in")
	b.as("in", "").put("new")
	b.awaitKeys("in", "", 2)
}

func TestReadsAfterClaimAreNotStale(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testReadsAfterClaimAreNotStale)
}

func testReadsAfterClaimAreNotStale(t *testing.T) {
	a := newTenantHost(t, "a")
	b := a.standBy(newCluster(t, "b"))
	c := b.standBy(newCluster(t, "c"))
	for name, standby := range map[string]tenantHost{"near": b, "far": c} {
		standby.awaitKeys("root", "/none", 0)
		prefix := "/" + name + "/"
		a.claimAsItIs(name) // the deletion of old keys would hold the replay, and so the read
		a.root.put(prefix + "new")
		req := kv.RangeRequest{Range: kv.PrefixRange([]byte(prefix))}
		if resp, err := standby.root.Range(t.Context(), req); err == nil && len(resp.KVs) == 0 {
			t.Errorf("the %s standby misses a write", name)
		}
		standby.awaitKeys("root", prefix, 1)
	}
}
