package server_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// hostPassword is that of all users of a tenantHost.
const hostPassword = "open sesame"

// tenantHost is a cluster with authentication.
type tenantHost struct {
	*cluster
	root *cluster
}

func newTenantHost(t *testing.T, name string) tenantHost {
	h := tenantHost{cluster: newCluster(t, name).start()}
	var root kvjson.User
	text := `{"name":"root","roles":["root"],"password":"` + hostPassword + `"}`
	err := json.Unmarshal([]byte(text), &root)
	must(h.PutUser(t.Context(), root))
	if err = errors.Join(err, h.SetAuth(t.Context(), true)); err != nil {
		t.Fatal(err)
	}
	h.root = h.as("root", "")
	return h
}

// as returns the cluster as a user sees it, who may choose a tenant.
func (h tenantHost) as(user, tenant string) *cluster {
	c := &cluster{t: h.t, config: h.config, Client: h.clientAs(httpclient.Options{
		User: user, Password: hostPassword, Tenant: tenant,
	})}
	h.t.Cleanup(c.Close)
	return c
}

// asSource returns the change by which a tenant follows c, as a user there.
func (c *cluster) asSource(user string) kvjson.TenantChange {
	return kvjson.TenantChange{Follow: &kvjson.Source{
		Endpoints: []string{c.config.Client}, User: user, Password: hostPassword,
	}}
}

// create returns a new tenant, as root sees it.
func (h tenantHost) create(name string, change kvjson.TenantChange) *cluster {
	must(h.root.CreateTenant(h.t.Context(),
		kvjson.TenantRequest{Name: name, Password: hostPassword, TenantChange: change}))
	return h.as("root", name)
}

// awaitTenant waits until a tenant has a state, and a problem with a text, or else none.
func (h tenantHost) awaitTenant(name string, state kv.FollowState, problem string) {
	h.t.Helper()
	for end := time.Now().Add(time.Minute); ; <-time.After(20 * time.Millisecond) {
		tenant := must(h.root.Tenant(h.t.Context(), name))
		shown, f := string(must(json.Marshal(tenant))), tenant.Follow
		if strings.Contains(shown, hostPassword) || time.Now().After(end) {
			h.t.Fatalf("waiting for %s %q: %s", state, problem, shown)
		}
		if f != nil && f.State == state && strings.Contains(f.Problem, problem) &&
			(problem != "" || f.Problem == "") {
			return
		}
	}
}

func wantRefusal(t *testing.T, err, sentinel error, text string) {
	t.Helper()
	if !errors.Is(err, sentinel) || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %v with %q", err, sentinel, text)
	}
}

func TestTenantMovesInAndOut(t *testing.T) { virtual.Test(t, testTenantMovesInAndOut) }

func testTenantMovesInAndOut(t *testing.T) {
	a, h := newCluster(t, "a").start(), newTenantHost(t, "h")
	must(a.PutRole(t.Context(), kvjson.Role{Name: "stays"}))
	shop := h.create("shop", a.asSource(""))
	h.awaitTenant("shop", kv.Following, "")
	promoteUnderWrites(t, a, shop)
	if _, err := h.root.Role(t.Context(), "stays"); err == nil || h.root.list(0).Count != 0 {
		t.Error("the cluster has got roles or keys of a tenant's source")
	}

	b := newCluster(t, "b").follows(h.cluster)
	b.config.FollowUser = "shop:" + hostPassword
	b.start().requireEqual(shop, kv.FirstRevision)
	must(b.PutRole(t.Context(), kvjson.Role{Name: "own"}))
	b.promote(follow.Request{})
	must(b.Role(t.Context(), "own"))
	h.awaitTenant("shop", kv.Fenced, "")
	h.root.put("not fenced")
}

func TestTenantSwitchesAndBack(t *testing.T) { virtual.Test(t, testTenantSwitchesAndBack) }

func testTenantSwitchesAndBack(t *testing.T) {
	ctx, h := t.Context(), newTenantHost(t, "h")
	a, other := h.create("a", kvjson.TenantChange{}), h.create("other", kvjson.TenantChange{})
	a.put("x", "y", "x")
	b := h.create("b", h.asSource("a"))
	h.stop()
	h.start()
	h.awaitTenant("b", kv.Following, "")
	b.requireEqual(a, kv.FirstRevision)
	_, err := h.root.SetTenant(ctx, "b", h.asSource("b"))
	wantRefusal(t, err, kv.ErrInvalid, "itself")
	must(h.root.PromoteTenant(ctx, "b", follow.Request{}))
	b.put("z")
	other.put("not fenced")

	_, err = h.root.SetTenant(ctx, "a", h.asSource("other"))
	wantRefusal(t, err, kv.ErrInvalid, "has taken over")
	back := h.asSource("root")
	back.Follow.Tenant = "b"
	must(h.root.SetTenant(ctx, "a", back))
	h.awaitTenant("a", kv.Following, "")
	a.requireEqual(b, kv.FirstRevision)
}

func TestFollowingTenantHasItsQuota(t *testing.T) {
	virtual.Test(t, testFollowingTenantHasItsQuota)
}

func testFollowingTenantHasItsQuota(t *testing.T) {
	ctx, a, h := t.Context(), newCluster(t, "a").start(), newTenantHost(t, "h")
	large := kv.PutRequest{Key: []byte("large"), Value: make([]byte, 100_000)}
	must(kv.Put(ctx, a, large))
	change := a.asSource("")
	change.QuotaBytes = new(int64(50_000))
	shop := h.create("shop", change)
	h.awaitTenant("shop", kv.Copying, "quota")
	must(h.root.SetTenant(ctx, "shop", kvjson.TenantChange{QuotaBytes: new(int64(150_000))}))
	h.awaitTenant("shop", kv.Following, "")

	must(kv.Put(ctx, a, large))
	h.awaitTenant("shop", kv.Following, "quota")
	_, err := shop.tryPut("more", 0)
	wantRefusal(t, err, kv.ErrNoSpace, "quota")
	_, err = shop.Promote(ctx, follow.Request{})
	wantRefusal(t, err, kv.ErrNoSpace, "quota")
	last := must(a.tryPut("lock", must(a.LeaseGrant(ctx, kv.LeaseGrantRequest{TTL: 600})).ID))
	must(shop.Compact(ctx, last))
	h.awaitTenant("shop", kv.Following, "")
	shop.promote(follow.Request{})
	shop.put("more")
}

func TestRaisedQuotaEndsItsFinding(t *testing.T) {
	virtual.Test(t, testRaisedQuotaEndsItsFinding)
}

func testRaisedQuotaEndsItsFinding(t *testing.T) {
	ctx, h := t.Context(), newTenantHost(t, "h")
	shop := h.create("shop", kvjson.TenantChange{QuotaBytes: new(int64(50_000))})
	large := kv.PutRequest{Key: []byte("large"), Value: make([]byte, 30_000)}
	for err := error(nil); err == nil; {
		_, err = kv.Put(ctx, shop, large)
	}
	h.awaitFinding(verdict.TenantFull)
	must(h.root.SetTenant(ctx, "shop", kvjson.TenantChange{QuotaBytes: new(int64(500_000))}))
	must(shop.ClearAlarms(ctx, kv.Alarm{}))
	h.awaitAllWell()
	must(kv.Put(ctx, shop, large))
}

func TestRefusedSources(t *testing.T) { virtual.Test(t, testRefusedSources) }

func testRefusedSources(t *testing.T) {
	ctx, h := t.Context(), newTenantHost(t, "h")
	h.create("shop", kvjson.TenantChange{})
	user := h.as("shop", "")
	req := kvjson.TenantRequest{Name: "new", TenantChange: h.asSource("nobody")}
	_, err := h.root.CreateTenant(ctx, req)
	wantRefusal(t, err, kv.ErrInvalid, "--follow-user")
	_, err = user.CreateTenant(ctx, req)
	wantRefusal(t, err, kv.ErrPermissionDenied, "root")
	_, err = user.SetTenant(ctx, "shop", req.TenantChange)
	wantRefusal(t, err, kv.ErrPermissionDenied, "root")
	_, err = user.PromoteTenant(ctx, "shop", follow.Request{})
	wantRefusal(t, err, kv.ErrPermissionDenied, "root")
	_, err = h.root.SetTenant(ctx, "shop", h.asSource("root"))
	wantRefusal(t, err, kv.ErrInvalid, "serves by itself")

	h.stop()
	wantRefusal(t, h.follows(newCluster(t, "c").start()).launch(), kv.ErrInvalid, "only a new one")
}

func TestForwardedWritesCountAsBytes(t *testing.T) {
	virtual.Test(t, testForwardedWritesCountAsBytes)
}

func testForwardedWritesCountAsBytes(t *testing.T) {
	ctx, a, h := t.Context(), newCluster(t, "a").start(), newTenantHost(t, "h")
	change := a.asSource("")
	change.Share = &kv.Share{BytesPerSecond: 2000}
	h.create("shop", change)
	h.awaitTenant("shop", kv.Following, "")
	shop, large := h.as("shop", ""), kv.PutRequest{Key: []byte("k"), Value: make([]byte, 1<<20)}
	must(kv.Put(ctx, shop, large))
	_, err := kv.Put(ctx, shop, kv.PutRequest{Key: large.Key})
	wantRefusal(t, err, kv.ErrTooManyRequests, "bytes")
}
