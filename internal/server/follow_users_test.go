package server_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func (c *cluster) addRoot(name string) {
	var user kvjson.User
	text := fmt.Appendf(nil, `{"name":%q,"roles":["root"],"password":%q}`, name, hostPassword)
	if err := json.Unmarshal(text, &user); err != nil {
		c.t.Fatal(err)
	}
	must(c.PutUser(c.t.Context(), user))
}

func TestSourceLosesOnlyUsers(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for name, added := range map[string][]string{"lower revision": nil, "same revision": {"bob"}} {
		virtual.Run(t, name, func(t *testing.T) {
			a, backup := newCluster(t, "a").start(), t.TempDir()
			a.put("x")
			a.stop()
			if err := os.CopyFS(backup, os.DirFS(a.config.Dir)); err != nil {
				t.Fatal(err)
			}
			a.start().addRoot("eve")
			b, address := newCluster(t, "b").follows(a).start(), a.config.Client
			a.stop()
			a.config.Dir, a.config.Client = backup, virtual.Address() // where b does not see it
			a.start()
			for _, user := range added {
				a.addRoot(user)
			}
			a.stop()
			a.config.Client = address
			a.start()
			b.awaitStartOver("the earlier users are in")
			b.promote(follow.Request{})
			if got := must(b.Users(t.Context())); len(got) != len(added) ||
				len(got) > 0 && got[0].Name != added[0] {
				t.Errorf("it has the users %v", got)
			}
			file := must(os.ReadFile(filepath.Join(b.config.Dir, "before-start-over-2.db")))
			saved := must(etcdfile.Read("saved", bytes.NewReader(file), etcdfile.Sink{}))
			must(saved.Tables.User("eve"))
		})
	}
}

// copyDir restarts the cluster, and returns a copy of its directory.
func (c *cluster) copyDir() string {
	dir := c.t.TempDir()
	c.stop()
	must(0, os.CopyFS(dir, os.DirFS(c.config.Dir)))
	c.start()
	return dir
}

func (c *cluster) restartIn(dir string) {
	c.stop()
	c.config.Dir = dir
	c.start()
}

func TestRestoredSourceDoesNotOpenStandby(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for name, lost := range map[string][]string{"same keys": nil, "start-over": {"y"}} {
		virtual.Run(t, name, func(t *testing.T) {
			ctx, a := t.Context(), tenantHost{cluster: newCluster(t, "a").start()}
			a.put("x")
			a.addRoot("root")
			earlier := a.copyDir()
			a.put(lost...)
			a.addRoot("eve")
			must(0, a.SetAuth(ctx, true))
			b := a.standBy(newCluster(t, "b"))
			a.restartIn(earlier)
			if lost != nil {
				b.startOverAs(b.root, "restored")
			}
			b.awaitObstacle("authentication is off at the source")
			b.awaitKeys("root", "", 1)
			if resp, err := b.Range(ctx, kv.RangeRequest{}); err == nil {
				t.Errorf("anybody reads %v", resp.KVs)
			}
			err := b.root.DeleteUser(ctx, "eve")
			if !strings.Contains(fmt.Sprint(err), "restored") {
				t.Errorf("deleting a user that the source has lost: %v", err)
			}
			if lost == nil { // the status names both remedies
				must(0, b.root.SetAuth(ctx, false))
			} else {
				must(0, a.SetAuth(ctx, true))
			}
			b.awaitPromotable()
		})
	}
}

func TestSourceIsRestoredBeforeItsFirstWrites(t *testing.T) {
	suite.SkipIfQuick(t)
	virtual.Test(t, testSourceIsRestoredBeforeItsFirstWrites)
}

func testSourceIsRestoredBeforeItsFirstWrites(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("shop", kvjson.TenantChange{QuotaBytes: new(int64(5e6))})
	earlier := a.copyDir()
	a.as("shop", "").put("lost")
	a.as("root", "").put("lost")
	b := a.standBy(newCluster(t, "b"))
	b.awaitKeys("shop", "", 1)
	a.restartIn(earlier)
	b.startOverAs(b.root, "restored")
	b.awaitPromotable()
	b.awaitKeys("shop", "", 0)
	paths := must(filepath.Glob(filepath.Join(b.config.Dir, "before-start-over-shop-*.db")))
	if len(paths) == 0 {
		t.Fatal("no file has the tenant's name")
	}
	file := bytes.NewReader(must(os.ReadFile(paths[0])))
	saved := must(etcdfile.Read("saved", file, etcdfile.Sink{}))
	if o := saved.Owner; o == nil || o.Name != "shop" || o.QuotaBytes != 5e6 ||
		saved.Versions != 1 || len(saved.Tables.Users) > 0 {
		t.Errorf("it has saved %+v for %+v", saved, o)
	}
}
