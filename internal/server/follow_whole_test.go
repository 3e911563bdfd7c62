package server_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/etcdclient"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// standBy starts a cluster as the standby of h.
func (h tenantHost) standBy(c *cluster) tenantHost {
	c.config.FollowUser = "root:" + hostPassword
	standby := tenantHost{cluster: c.follows(h.cluster).start()}
	standby.root = standby.as("root", "")
	return standby
}

// claim makes a tenant of the prefix /name/, which has a key and a user of that name.
func (h tenantHost) claim(name string) {
	h.root.put("/" + name + "/old")
	h.claimAsItIs(name)
}

// claimAsItIs is claim without the key.
func (h tenantHost) claimAsItIs(name string) {
	var role kvjson.Role
	var user kvjson.User
	var tenant kvjson.TenantRequest
	decode := func(to any, format string) {
		must(0, json.Unmarshal(fmt.Appendf(nil, format, name), to))
	}
	decode(&role, `{"name":%q,"permissions":[{"prefix":"/%[1]s/","access":"readwrite"}]}`)
	decode(&user, `{"name":%q,"roles":[%[1]q],"password":"`+hostPassword+`"}`)
	decode(&tenant, `{"name":%q,"prefix":"/%[1]s/"}`)
	must(h.root.PutRole(h.t.Context(), role))
	must(h.root.PutUser(h.t.Context(), user))
	must(h.root.CreateTenant(h.t.Context(), tenant))
}

// awaitKeys waits until a user reads so many keys under a prefix.
func (h tenantHost) awaitKeys(user, prefix string, count int) {
	h.t.Helper()
	c, req := h.as(user, ""), kv.RangeRequest{Range: kv.PrefixRange([]byte(prefix))}
	for end := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		resp, err := c.Range(h.t.Context(), req)
		if err == nil && len(resp.KVs) == count {
			return
		}
		if time.Now().After(end) {
			h.t.Fatalf("%s reads %v, not %d keys: %v", user, resp.KVs, count, err)
		}
	}
}

func (h tenantHost) awaitPromotable() {
	h.t.Helper()
	h.await("a good verdict", func(st *kv.FollowStatus) bool {
		return st.Verdict != nil && st.Verdict.Promotable
	})
}

func TestStandbySwitchesWithTenantsAndBack(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testStandbySwitchesWithTenantsAndBack)
}

func testStandbySwitchesWithTenantsAndBack(t *testing.T) {
	ctx, a := t.Context(), newTenantHost(t, "a")
	a.create("shop", kvjson.TenantChange{}).put("of", "an", "earlier", "tenant")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 4)
	must(0, a.root.DeleteTenant(ctx, "shop"))
	shop := a.create("shop", kvjson.TenantChange{})
	a.claim("app")
	b.awaitKeys("shop", "", 0)
	b.awaitKeys("app", "/app/", 1)
	b.as("app", "").put("/app/new")
	lease := must(shop.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 600})).ID
	last := must(b.as("shop", "").tryPut("order", lease))
	a.awaitKeys("app", "/app/", 2)
	wantRefusal(t, b.root.DeleteTenant(ctx, "shop"), kv.ErrInvalid, "change them there")
	_, err := b.root.PromoteTenant(ctx, "shop", follow.Request{})
	wantRefusal(t, err, kv.ErrInvalid, "together with its cluster")
	own, listed := must(b.root.Status(ctx)), must(a.root.Status(ctx)).Standbys
	if len(listed) != 1 || listed[0].Cluster != own.Cluster || len(own.Follow.Kept) > 0 {
		t.Errorf("the primary lists %+v for the standby %+v", listed, own.Follow)
	}

	limits := kvjson.TenantChange{QuotaBytes: new(int64(5e6)), Share: &kv.Share{Watches: 7}}
	must(a.root.SetTenant(ctx, "shop", limits))
	dry := b.root.promote(follow.Request{DryRun: true, ObserveSeconds: 0.01})
	if dry.Tenants != 2 || dry.Comparison.Keys != 3 || dry.Comparison.Leases != 1 {
		t.Errorf("a dry run finds %d tenants, and %+v", dry.Tenants, dry.Comparison)
	}
	b.root.promote(follow.Request{})
	if got := must(b.root.Tenant(ctx, "shop")); got.QuotaBytes != 5e6 || got.Share.Watches != 7 {
		t.Errorf("the limits are %+v", got)
	}
	if next := must(b.as("shop", "").tryPut("next", lease)); next != last+1 {
		t.Errorf("the tenant goes on with %d after %d", next, last)
	}
	_, err = shop.tryPut("late", 0)
	wantRefusal(t, err, kv.ErrFenced, "")
	b.create("later", kvjson.TenantChange{}).put("x")

	a.stop()
	a = b.standBy(a.cluster)
	a.awaitKeys("later", "", 1)
	a.awaitPromotable()
	a.root.promote(follow.Request{})
	if next := a.as("shop", "").put("back"); next != last+2 {
		t.Errorf("the tenant is back with %d after %d", next, last)
	}
	b.awaitKeys("shop", "", 3)
}

func TestRepairedPrimaryKeepsItsTenants(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testRepairedPrimaryKeepsItsTenants)
}

func testRepairedPrimaryKeepsItsTenants(t *testing.T) {
	a := newTenantHost(t, "a")
	shop := a.create("shop", kvjson.TenantChange{})
	shop.put("kept")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 1)
	b.stop()
	shop.put("lost", "too")
	a.create("unseen", kvjson.TenantChange{}).put("lost")
	a.stop()
	b.start()
	b.root.promote(follow.Request{Force: true})
	if next := b.as("shop", "").put("new"); next < follow.ForcedBump {
		t.Errorf("the tenant goes on with %d", next)
	}
	a = b.standBy(a.cluster)
	a.awaitKeys("shop", "", 2)
	a.await("a file for each tenant", func(st *kv.FollowStatus) bool {
		_, err := a.root.Tenant(t.Context(), "unseen")
		return len(st.Kept) >= 3 && errors.Is(err, kv.ErrTenantNotFound)
	})
}

func TestStandbyKeepsTenantsFromEmptySource(t *testing.T) {
	virtual.Test(t, testStandbyKeepsTenantsFromEmptySource)
}

func testStandbyKeepsTenantsFromEmptySource(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("shop", kvjson.TenantChange{}).put("kept")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 1)
	a.stop()
	a.config.Dir = t.TempDir()
	a.start()
	b.await("a refusal", func(st *kv.FollowStatus) bool {
		return slices.ContainsFunc(st.Verdict.Obstacles, func(text string) bool {
			return strings.Contains(text, "--start-over")
		})
	})
	b.root.promote(follow.Request{Force: true})
	b.awaitKeys("shop", "", 1)
}

func TestCallsOfStandbys(t *testing.T) { virtual.Test(t, testCallsOfStandbys) }

func testCallsOfStandbys(t *testing.T) {
	ctx, h := t.Context(), newTenantHost(t, "h")
	h.claim("app")
	dial := func(user string, standby bool) *etcdclient.Client {
		c := must(etcdclient.New(etcdclient.Options{
			Dial:      virtual.Dial,
			Endpoints: []string{"http://" + h.config.Client}, User: user, Password: hostPassword,
			Standby: standby,
		}))
		t.Cleanup(c.Close)
		return c
	}
	h.create("shop", kvjson.TenantChange{})
	_, err := dial("shop", true).Catalog(ctx, follow.Poll{})
	wantRefusal(t, err, kv.ErrNotReady, "permission denied")
	fence := kv.Alarm{Node: 0xfe4c << 48, Kind: kv.AlarmCorrupt}
	_, err = dial("root", false).RaiseAlarm(ctx, fence)
	wantRefusal(t, err, kv.ErrInvalid, "as a whole")

	standby := dial("root", true)
	c := must(standby.Catalog(ctx, follow.Poll{}))
	if again := must(standby.Catalog(ctx, follow.Poll{Known: c.Version})); again.Contents != nil ||
		c.Users.TokenKey != nil {
		t.Errorf("the answers have too much: %+v, %+v", c.Contents, again.Contents)
	}
	must(standby.Tenant(auth.ExactTenant("app", c.Tenants[0].ID)).Head(ctx, 0))
	_, err = standby.Tenant(auth.ExactTenant("app", c.Tenants[1].ID)).Head(ctx, 0)
	wantRefusal(t, err, kv.ErrNotReady, "no tenant")
	claimed := kv.Op{Delete: &kv.DeleteRequest{Range: kv.PointRange([]byte("/app/old"))}}
	_, err = standby.Txn(ctx, kv.TxnRequest{Success: []kv.Op{claimed}})
	wantRefusal(t, err, kv.ErrNoLeader, "")

	must(standby.RaiseAlarm(ctx, fence))
	_, err = dial("shop", false).ClearAlarm(ctx, fence)
	wantRefusal(t, err, kv.ErrInvalid, "together with its cluster")
	must(standby.ClearAlarm(ctx, fence))
	h.as("shop", "").put("not fenced")
}
