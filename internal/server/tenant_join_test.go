package server_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// addJoiner adds a user of the default tenant that has the key /name/key, and may use its prefix.
func (h tenantHost) addJoiner(name string) {
	var role kvjson.Role
	var user kvjson.User
	decode := func(to any, format string) {
		must(0, json.Unmarshal(fmt.Appendf(nil, format, name), to))
	}
	decode(&role, `{"name":%q,"permissions":[{"prefix":"/%[1]s/","access":"readwrite"}]}`)
	decode(&user, `{"name":%q,"roles":[%[1]q],"password":"`+hostPassword+`"}`)
	must(h.root.PutRole(h.t.Context(), role))
	must(h.root.PutUser(h.t.Context(), user))
	h.root.put("/" + name + "/key")
}

// join gives a user the tenant shop.
func (h tenantHost) join(user string) error {
	_, err := h.root.PatchUser(h.t.Context(), kvjson.User{Name: user, Tenant: "shop"})
	return err
}

func TestJoinKeepsAHistoryThatIsCompactedByCount(t *testing.T) {
	virtual.Test(t, testJoinKeepsAHistoryThatIsCompactedByCount)
}

func testJoinKeepsAHistoryThatIsCompactedByCount(t *testing.T) {
	ctx, h := t.Context(), newTenantHost(t, "h")
	h.stop()
	h.config.CompactionMode, h.config.CompactionRetention = "revision", "1000"
	h.start()
	h.addJoiner("ann")
	h.addJoiner("bob")
	shop := h.create("shop", kvjson.TenantChange{})
	last := shop.put("/ann/key", "/bob/key")
	remedy := fmt.Sprintf("miruvor compact %d --tenant shop", last)
	if err := h.join("ann"); err == nil || !strings.Contains(err.Error(), remedy) {
		t.Fatalf("%v, want a refusal with %q", err, remedy)
	}
	must(shop.Compact(ctx, last))
	must(0, h.join("ann"))

	// The tenant is now far enough ahead for the next user.
	last = shop.put("history")
	h.root.put("other")
	must(0, h.join("bob"))
	if next := shop.put("history"); next != last+1 {
		t.Errorf("the second join skips from %d to %d", last, next)
	}
}

// joinBehindStandby lets ann join the tenant shop, and deletes the key that she leaves behind. From
// before the tenant gets its copy of the key, the standby gets no response that is late.
// With startsOver, the standby is down meanwhile, and the primary compacts the default tenant.
func joinBehindStandby(
	t *testing.T, isLate func(method string, response []byte) bool, startsOver bool,
) (primary, standby tenantHost, deliver func()) {
	primary = newTenantHost(t, "a")
	primary.addJoiner("ann")
	shop := primary.create("shop", kvjson.TenantChange{})
	var delays atomic.Bool
	p := &sourceProxy{intercept: func(method string, _, response []byte) {
		for delays.Load() && isLate(method, response) && t.Context().Err() == nil {
			virtual.Wait(10 * time.Millisecond)
		}
	}}
	b := newCluster(t, "b")
	b.config.FollowUser = "root:" + hostPassword
	standby = tenantHost{cluster: b.followsThrough(p, primary.cluster).start()}
	standby.root = standby.as("root", "")
	standby.awaitKeys("ann", "/ann/", 1)
	standby.awaitKeys("shop", "", 0)

	if startsOver {
		standby.stop()
	}
	delays.Store(true)
	shop.put("late", "/ann/key")
	must(0, primary.join("ann"))
	must(kv.Delete(t.Context(), primary.root, kv.DeleteRequest{Range: annsKeys}))
	if startsOver {
		must(primary.root.Compact(t.Context(), primary.root.put("x", "y")))
		standby.start()
	}
	return primary, standby, func() { delays.Store(false) }
}

var annsKeys = kv.PrefixRange([]byte("/ann/"))

// usersAreLate holds back the catalog in which ann has joined, and keysAreLate the tenant's replay.
func usersAreLate(method string, response []byte) bool {
	return method == "Catalog" && bytes.Contains(response, []byte(`"name":"ann","tenant"`))
}

func keysAreLate(method string, response []byte) bool {
	return method == "Watch" && bytes.Contains(response, []byte("late"))
}

// wantNoEmptyStore makes ann's serializable reads for some seconds. They may fail.
func wantNoEmptyStore(t *testing.T, ann *cluster) {
	t.Helper()
	for range 40 {
		resp, err := ann.Range(t.Context(), kv.RangeRequest{Range: annsKeys, Serializable: true})
		if err == nil && len(resp.KVs) == 0 {
			t.Fatal("ann finds an empty store")
		}
		virtual.Wait(100 * time.Millisecond)
	}
}

func TestJoiningUserFindsItsKeysInAStandby(t *testing.T) {
	for name, c := range map[string]struct {
		isLate     func(string, []byte) bool
		startsOver bool
	}{
		"users":                 {usersAreLate, false},
		"keys":                  {keysAreLate, false},
		"in a start-over, keys": {keysAreLate, true},
	} {
		virtual.Run(t, name+" are late", func(t *testing.T) {
			a, b, deliver := joinBehindStandby(t, c.isLate, c.startsOver)
			ann := b.as("ann", "")
			wantNoEmptyStore(t, ann)
			_, err := ann.tryPut("/ann/new", 0)
			left := must(a.root.Range(t.Context(), kv.RangeRequest{Range: annsKeys}))
			if err == nil || len(left.KVs) > 0 {
				t.Fatalf("a put returns %v, and the default tenant has %v", err, left.KVs)
			}
			deliver()
			wantNoEmptyStore(t, ann)
			b.awaitKeys("ann", "/ann/", 1)
			ann.put("/ann/new")
			a.awaitKeys("ann", "/ann/", 2)
			b.root.promote(follow.Request{})
			b.awaitKeys("ann", "/ann/", 2)
			b.awaitKeys("root", "/ann/", 0)
		})
		virtual.Run(t, name+" are lost", func(t *testing.T) {
			a, b, _ := joinBehindStandby(t, c.isLate, c.startsOver)
			virtual.Wait(3 * time.Second)
			a.stop()
			b.root.promote(follow.Request{Force: true})
			b.as("ann", "").put("/ann/new")
			b.awaitKeys("ann", "/ann/", 2)
		})
	}
}

func TestStatusNamesTheJoinThatStopsTheReplay(t *testing.T) {
	for name, startsOver := range map[string]bool{"replay": false, "start-over": true} {
		virtual.Run(t, name, func(t *testing.T) {
			_, b, deliver := joinBehindStandby(t, keysAreLate, startsOver)
			b.await("the cause", func(st *kv.FollowStatus) bool {
				return strings.Contains(st.Problem, `shop to catch up, since user "ann"`)
			})
			deliver()
			b.awaitPromotable()
		})
	}
}

func TestOldPrimaryHoldsAJoinBack(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testOldPrimaryHoldsAJoinBack)
}

func testOldPrimaryHoldsAJoinBack(t *testing.T) {
	a := newTenantHost(t, "a")
	a.addJoiner("ann")
	a.create("shop", kvjson.TenantChange{})
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 0)
	b.root.promote(follow.Request{})
	a.stop()
	b.root.put("/ann/key")
	b.as("root", "shop").put("late", "/ann/key")
	must(0, b.join("ann"))
	must(kv.Delete(t.Context(), b.root, kv.DeleteRequest{Range: annsKeys}))
	must(b.root.Compact(t.Context(), b.root.put("x", "y")))

	// The old primary starts over, while its tenant lacks ann's key.
	var arrives atomic.Bool
	p := &sourceProxy{intercept: func(method string, _, response []byte) {
		for !arrives.Load() && keysAreLate(method, response) && t.Context().Err() == nil {
			virtual.Wait(10 * time.Millisecond)
		}
	}}
	a.config.FollowUser = "root:" + hostPassword
	a.followsThrough(p, b.cluster).start()
	a.awaitState(kv.Following)
	wantNoEmptyStore(t, a.as("ann", ""))
	arrives.Store(true)
	a.awaitKeys("ann", "/ann/", 1)
}

func TestWriteThroughAStandbyFollowsAJoin(t *testing.T) {
	virtual.Test(t, testWriteThroughAStandbyFollowsAJoin)
}

func testWriteThroughAStandbyFollowsAJoin(t *testing.T) {
	a, b, deliver := joinBehindStandby(t, usersAreLate, false)
	time.AfterFunc(time.Second, deliver)
	b.as("ann", "").put("/ann/new")
	a.awaitKeys("ann", "/ann/", 2)
}

func TestStandbyRefusesAJoin(t *testing.T) { virtual.Test(t, testStandbyRefusesAJoin) }

func testStandbyRefusesAJoin(t *testing.T) {
	a := newTenantHost(t, "a")
	a.addJoiner("ann")
	a.create("shop", kvjson.TenantChange{})
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 0)
	// The source would get the user and its role, but in the default tenant.
	_, err := b.root.PutUser(t.Context(),
		kvjson.User{Name: "new", Tenant: "shop", Grant: []string{"ann"}})
	wantRefusal(t, err, kv.ErrInvalid, "change them there")
}
