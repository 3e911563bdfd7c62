package server_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

func (c *cluster) backUp() (file []byte) {
	must(0, c.Backup(c.t.Context(), 0, func(r io.Reader) (err error) {
		file, err = io.ReadAll(r)
		return err
	}))
	return file
}

// restore stops the cluster, and replaces its directory.
func (c *cluster) restore(file []byte, from repair.Backup) *cluster {
	c.stop()
	settings := c.config
	settings.Dir, settings.ReadOnly = c.t.TempDir(), from.ReadOnly
	from.Name, from.File = "backup", bytes.NewReader(file)
	must(node.Restore(must(settings.Resolve()).Node, from))
	c.config.Dir = settings.Dir
	return c
}

// startOver waits until the follower refuses its source for a reason, and gives the command that
// its status names.
func (c *cluster) startOver(reason string) { c.startOverAs(c, reason) }

func (c *cluster) startOverAs(client *cluster, reason string) {
	c.t.Helper()
	c.awaitObstacle("promote --start-over")
	client.promote(follow.Request{StartOver: true})
	c.awaitStartOver(reason)
}

func TestRestoresNeverGoBack(t *testing.T) { virtual.Test(t, testRestoresNeverGoBack) }

func testRestoresNeverGoBack(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("shop", kvjson.TenantChange{}).put("kept")
	file, seen := a.root.backUp(), map[string]kv.Revision{}
	parent := must(a.server.Status(t.Context())).History.ID
	for range 2 {
		for _, user := range []string{"root", "shop"} {
			seen[user] = a.as(user, "").put("lost", "lost")
		}
		a.restore(file, repair.Backup{Raise: true}).start()
		for user, last := range seen {
			c := a.as(user, "")
			_, err := c.Range(t.Context(), kv.RangeRequest{Revision: last})
			if got := c.list(0).Revision; got <= last || !errors.Is(err, kv.ErrCompacted) {
				t.Errorf("%s has seen %v, and now gets %v. A read there: %v", user, last, got, err)
			}
		}
		if h := must(a.server.Status(t.Context())).History; h.Parent != parent || h.ID == parent {
			t.Errorf("the history is %+v, and was %v", h, parent)
		}
	}
	before := a.as("shop", "").put("after")
	a.stop()
	a.start()
	if got := a.as("shop", "").list(before); got.Revision != before {
		t.Errorf("a restart has raised the revision from %v to %v", before, got.Revision)
	}
}

func TestStandbyKeepsItsKeysFromAnotherHistory(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	for name, replace := range map[string]func(a *cluster, file []byte){
		"empty": func(a *cluster, _ []byte) {
			a.stop()
			a.config.Dir = a.t.TempDir()
		},
		"restored": func(a *cluster, file []byte) { a.restore(file, repair.Backup{Raise: true}) },
		"recovered": func(a *cluster, _ []byte) {
			a.stop()
			must(repair.Recover(a.config.Dir))
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			a := newCluster(t, "a").start()
			file, b := a.backUp(), newCluster(t, "b").follows(a).start()
			b.put("kept")
			b.list(0)
			if _, err := b.Promote(t.Context(), follow.Request{StartOver: true}); err == nil {
				t.Error("it starts over without a cause")
			}
			replace(a, file)
			must(a.start().Compact(t.Context(), a.put("other", "other", "other")))
			b.awaitObstacle("promote --start-over")
			got := must(b.Range(t.Context(), kv.RangeRequest{Serializable: true})).KVs
			_, err := b.tryPut("x", 0)
			if err == nil || len(got) != 1 || string(got[0].Key) != "kept" {
				t.Errorf("it has %v, and answers a put with %v", got, err)
			}
			if name == "empty" {
				b.promote(follow.Request{Force: true})
				return
			}
			b.startOver("the history")
			b.requireEqual(a, a.put("new"))
		})
	}
}

func TestReadOnlyRestoreReachesNothing(t *testing.T) {
	virtual.Test(t, testReadOnlyRestoreReachesNothing)
}

func testReadOnlyRestoreReachesNothing(t *testing.T) {
	a, backups := newCluster(t, "a").start(), t.TempDir()
	lease := must(a.LeaseGrant(t.Context(), kv.LeaseGrantRequest{TTL: 60})).ID
	at := must(a.tryPut("shared", lease))
	file, b := a.backUp(), newCluster(t, "b").follows(a).start()
	a.loseTo(b)
	a.follows(b).config.BackupTo, a.config.BackupEvery = backups, time.Second

	err := a.restore(file, repair.Backup{Raise: true}).launch()
	if !errors.Is(err, kv.ErrInvalid) || !strings.Contains(err.Error(), "--follow") {
		t.Errorf("a restored cluster with the settings of a standby starts with: %v", err)
	}
	a.config.Join, a.config.AdvertiseClient = []string{b.config.Peer}, b.config.Client
	st := must(a.restore(file, repair.Backup{ReadOnly: true}).start().Status(t.Context()))
	_, err = a.tryPut("drill", 0)
	if got := a.list(0); got.Count != 1 || got.Revision != at+1 || !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("it has %v, and answers a put with %v", got, err)
	}
	if st.Follow != nil || st.Backups != nil || len(must(os.ReadDir(backups))) > 0 {
		t.Errorf("it follows %+v, and makes the backups %+v", st.Follow, st.Backups)
	}
	if strings.Contains(fmt.Sprint(st.Nodes), b.config.Client) {
		t.Errorf("it sends clients to production: %+v", st.Nodes)
	}
	if left := must(a.LeaseTimeToLive(t.Context(), lease, false)).TTL; left < 24*3600 {
		t.Errorf("the key goes in %d seconds", left)
	}
	_, err = a.LeaseRevoke(t.Context(), lease)
	a.stop()
	if _, refusal := repair.Recover(a.config.Dir); err == nil || refusal == nil {
		t.Errorf("a revocation ends with %v, and a recovery with %v", err, refusal)
	}
}

func TestReadOnlyRestoreKeepsUsersAndTenants(t *testing.T) {
	virtual.Test(t, testReadOnlyRestoreKeepsUsersAndTenants)
}

func testReadOnlyRestoreKeepsUsersAndTenants(t *testing.T) {
	a := newTenantHost(t, "a")
	a.create("shop", kvjson.TenantChange{}).put("kept")
	a.restore(a.root.backUp(), repair.Backup{ReadOnly: true}).start()
	for _, err := range []error{
		a.root.DeleteTenant(t.Context(), "shop"), a.root.DeleteUser(t.Context(), "shop"),
	} {
		if err == nil || !strings.Contains(err.Error(), "--read-only") {
			t.Errorf("a deletion ends with %v", err)
		}
	}
	if got := a.as("shop", "").list(0); got.Count != 1 {
		t.Errorf("the tenant has %v", got)
	}
	if !must(a.root.Status(t.Context())).ReadOnly {
		t.Error("the status does not say that the node is read-only")
	}
}
