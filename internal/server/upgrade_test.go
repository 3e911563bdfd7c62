package server_test

import (
	"path/filepath"
	"testing"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// In testdata/upgrade are directories of single nodes n1, by the commit whose program wrote them
// before kill -9. 0636f3cd is release 0.3.0, and b6e417a3 is 0.4.0.
//
// tenants.tar.gz ran with --prefix-tenants. It has the users root, shop and app, whose passwords
// are their names. `miruvor tenant create shop --for shop --quota 64MiB` has made one tenant, and
// the role of app, for /app/, another. Each user has put one key, whose value names its tenant.
// listed.tar.gz is the same as 0.3.0 wrote it, after 0.4.0 has run on it without a change.
//
// standby.tar.gz has followed source.tar.gz. The source got the key `copied` before the standby
// started, `followed` while it ran, and `missed` after it was killed.

// storedCluster returns a cluster with an old directory, which does not run yet.
func storedCluster(t *testing.T, archive string) *cluster {
	c := newCluster(t, "n1")
	suite.Unpack(t, filepath.Join("testdata", "upgrade", archive+".tar.gz"), c.config.Dir)
	return c
}

func TestOpensOldTenants(t *testing.T) {
	t.Parallel()
	for _, archive := range []string{"0636f3cd/tenants", "b6e417a3/listed", "b6e417a3/tenants"} {
		virtual.Run(t, archive, func(t *testing.T) {
			c := storedCluster(t, archive)
			c.config.PrefixTenants = true
			for range 2 {
				c.start().wantOldTenants()
				c.changeCatalog()
				c.wantOldTenants()
				c.stop()
			}
		})
	}
}

// wantOldTenants checks that each user reaches the key of its tenant, and can write it.
func (c *cluster) wantOldTenants() {
	c.t.Helper()
	for _, want := range []struct{ user, key, value string }{
		{"root", "key", "default"},
		{"shop", "key", "shop"},
		{"app", "/app/key", "app"},
		{"root", "/app/key", "app"},
	} {
		client := c.clientOf(want.user)
		resp := must(kv.Put(c.t.Context(), client, kv.PutRequest{
			Key: []byte(want.key), Value: []byte(want.value), PrevKV: true,
		}))
		client.Close()
		if prev := resp.Results[0].Put.Prev; prev == nil || string(prev.Value) != want.value {
			c.t.Errorf("%s finds %+v at %s", want.user, prev, want.key)
		}
	}
}

// changeCatalog creates and deletes a tenant, which needs the old ones in the catalog. These must
// keep their settings.
func (c *cluster) changeCatalog() {
	c.t.Helper()
	root := c.clientOf("root")
	defer root.Close()
	must(root.CreateTenant(c.t.Context(), kvjson.TenantRequest{Name: "new"}))
	must(0, root.DeleteTenant(c.t.Context(), "new"))
	list := must(root.Tenants(c.t.Context()))
	if len(list) != 2 || list[0].Prefix != "/app/" || list[1].QuotaBytes != 64<<20 {
		c.t.Errorf("the tenants are %+v", list)
	}
}

// clientOf signs in as a user whose password is its name.
func (c *cluster) clientOf(user string) *httpclient.Client {
	return c.clientAs(httpclient.Options{User: user, Password: user})
}

func TestOldStandbyGoesOn(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"0636f3cd", "b6e417a3"} {
		virtual.Run(t, commit, func(t *testing.T) {
			source := storedCluster(t, commit+"/source").start()
			standby := storedCluster(t, commit+"/standby").follows(source).start()
			standby.requireEqual(source, 3) // the revision of `followed`
			standby.promote(follow.Request{})
			standby.put("promoted")
			if got := standby.list(0).Count; got != 5 {
				t.Errorf("the standby has %d keys", got)
			}
		})
	}
}
