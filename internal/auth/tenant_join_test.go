package auth_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

var annsKeys = kv.Range{Start: []byte("a/0"), End: []byte("a/3")}

// withUserToJoin runs a test in which ann may use annsKeys. join gives her the tenant t.
func withUserToJoin(t *testing.T, test func(h *hostCluster, join func() error)) {
	inHosting(t, func(h *hostCluster) {
		keys := auth.NewPermission(annsKeys, auth.ReadWrite)
		h.change(auth.All(auth.AddUser("ann", nil), auth.AddRole("own"),
			auth.GrantPermission("own", keys), auth.GrantRole("ann", "own")))
		test(h, func() error {
			return h.here.UpdateTenant(h.by("root"), "t", auth.TenantUpdate{Users: []string{"ann"}})
		})
	})
}

func (h *hostCluster) refuses(err error, why string) {
	h.t.Helper()
	if !errors.Is(err, auth.ErrNotAllowed) || !strings.Contains(err.Error(), why) {
		h.t.Fatalf("%v, want a refusal with %q", err, why)
	}
}

func TestJoiningUserKeepsItsKeys(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		const last = 2000 // on the second page
		for i := 1000; i <= last; i++ {
			h.is(h.put("ann", fmt.Sprint("a/", i)), nil)
		}
		ann := []string{"ann"}
		forAnn := auth.NewTenant{Name: "t", Users: ann}
		h.refuses(h.create(h.here, forAnn), "an exact copy") // a prefix would take others' keys too
		h.expectTenants(0)

		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		for i := 1000; i < last; i++ {
			h.is(h.put("t", fmt.Sprint("a/", i)), nil)
		}
		h.refuses(join(), `lose its keys, such as "a/2000"`)
		h.refuses(h.here.Change(h.by("root"), auth.JoinTenant("t", ann)), "lose its keys")

		stale := kv.PutRequest{Key: []byte("a/2000"), Value: []byte("old")}
		_, err := kv.Put(h.by("t"), h.there, stale)
		h.is(err, nil)
		h.refuses(join(), `another value of "a/2000"`)
		h.is(h.put("t", "a/2000"), nil)
		h.is(h.put("t", "a/0"), nil)
		h.refuses(join(), "1002 keys in place of its 1001")

		h.is(kv.SkipTo(h.by("t"), h.there, 5000), nil) // watchers list again, as after a restore
		h.is(join(), nil)
	})
}

func TestJoiningUserKeepsItsLeases(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		lease, err := h.there.LeaseGrant(h.by("ann"), kv.LeaseGrantRequest{TTL: 600})
		h.is(err, nil)
		_, err = kv.Put(h.by("ann"), h.there, kv.PutRequest{Key: []byte("a/1"), Lease: lease.ID})
		h.is(err, nil)
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		h.is(h.put("t", "a/1"), nil)
		h.refuses(join(), `"a/1" without its lease`)
	})
}

func TestJoinRaisesAWrittenTenantAndKeepsItsHistory(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		for range 10 {
			h.is(h.put("ann", "a/1"), nil)
		}
		req := kv.RangeRequest{Range: annsKeys}
		before, err := h.there.Range(h.by("ann"), req)
		h.is(err, nil)
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		h.is(h.put("t", "a/1"), nil)
		h.is(h.put("t", "other"), nil)
		h.is(join(), nil)
		after, err := h.there.Range(h.by("ann"), req)
		if err != nil || after.Revision <= before.Revision {
			h.t.Fatalf("the revision goes from %d to %d; %v", before.Revision, after.Revision, err)
		}
		_, err = h.there.Range(h.by("t"), kv.RangeRequest{Revision: kv.FirstRevision})
		h.is(err, nil)
	})
}

func TestWatchResumesAfterAJoin(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		a := []byte("a")
		h.change(auth.GrantPermission("reader", auth.NewPermission(kv.Range{}, auth.ReadWrite)))
		h.is(h.put("alice", "a"), nil)
		_, err := kv.Delete(h.by("alice"), h.there, kv.DeleteRequest{Range: kv.PrefixRange(a)})
		h.is(err, nil)
		before, err := h.there.Range(h.by("alice"), kv.RangeRequest{})
		h.is(err, nil)
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"alice"}}), nil)
		h.is(h.put("alice", "a"), nil)
		after, err := h.there.Range(h.by("alice"), kv.RangeRequest{})
		if err != nil || after.KVs[0].ModRevision <= before.Revision {
			h.t.Fatalf("a watch from revision %d misses %v; %v", before.Revision+1, after.KVs, err)
		}
	})
}

// beforeRecord runs f once, before the node here writes a record that contains a text.
func (h *hostCluster) beforeRecord(text string, f func()) {
	hook := func(data []byte) {
		if strings.Contains(string(data), text) {
			h.mortal.replacing.Store(nil)
			f()
		}
	}
	h.mortal.replacing.Store(&hook)
}

func TestWriteDuringTheComparisonRefusesAJoin(t *testing.T) {
	put := kv.Op{Put: &kv.PutRequest{Key: []byte("a/1"), Value: []byte("new")}}
	del := kv.Op{Delete: &kv.DeleteRequest{Range: annsKeys}}
	for _, c := range []struct {
		had []string
		op  kv.Op
	}{{nil, put}, {[]string{"a/1"}, put}, {[]string{"a/1"}, del}} {
		withUserToJoin(t, func(h *hostCluster, join func() error) {
			h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
			for _, key := range c.had {
				h.is(errors.Join(h.put("ann", key), h.put("t", key)), nil)
			}
			h.beforeRecord("ann", func() {
				_, err := h.there.Txn(h.by("ann"), kv.TxnRequest{Success: []kv.Op{c.op}})
				h.is(err, nil)
			})
			h.refuses(join(), "written during the comparison")
			h.is(h.put("ann", "a/2"), nil)
			if h.count("root", "a/2") != 1 {
				h.t.Fatal("ann has left the default tenant")
			}
		})
	}
}

func TestWriteAfterTheComparisonGoesToTheTenant(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		var writer sync.WaitGroup
		var written error
		h.beforeRecord(`"name":"ann","tenant":"t"`, func() {
			writer.Go(func() { written = h.put("ann", "a/1") })
			synctest.Wait()
		})
		h.is(join(), nil)
		writer.Wait()
		h.is(written, nil)
		if own, behind := h.count("ann", "a/1"), h.count("root", "a/1"); own != 1 || behind != 0 {
			h.t.Fatalf("ann has %d keys, and has left %d behind", own, behind)
		}
	})
}

// slowNode calls meanwhile between the admission of a transaction and its execution.
type slowNode struct {
	auth.Front
	meanwhile func()
}

func (n slowNode) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	n.meanwhile()
	return n.Front.Txn(ctx, req)
}

func TestWriteThatAJoinOvertakesIsNotAcknowledged(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		putDuring := func(change func() error) error {
			slow := auth.NewGuard(slowNode{h.host, func() { h.is(change(), nil) }}, h.here.Keeper)
			_, err := kv.Put(h.by("ann"), slow, kv.PutRequest{Key: []byte("a/1")})
			return err
		}
		h.is(putDuring(func() error { return h.create(h.here, auth.NewTenant{Name: "t"}) }), nil)
		h.is(h.put("t", "a/1"), nil)
		h.is(putDuring(join), kv.ErrUncertain)
	})
}

func TestHoldEndsIfTheJoinDies(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		h.is(h.create(h.here, auth.NewTenant{Name: "t"}), nil)
		h.mortal.steps.Store(1)
		h.is(join(), kv.ErrStopped)
		began := time.Now()
		err := h.put("ann", "a/1")
		h.is(err, kv.ErrNotReady)
		for errors.Is(err, kv.ErrNotReady) && time.Since(began) < 20*time.Second {
			err = h.put("ann", "a/1") // each try waits for some seconds
		}
		h.is(h.put("ann", "a/1"), nil)
	})
}

func TestUserThatHasLostItsPermissionsDoesNotJoin(t *testing.T) {
	for _, revoke := range []auth.Change{
		auth.RevokeRole("ann", "own"), auth.DeleteRole("own"), auth.SetPermissions("own", nil),
	} {
		withUserToJoin(t, func(h *hostCluster, join func() error) {
			h.change(revoke)
			forAnn := auth.NewTenant{Name: "t", Users: []string{"ann"}}
			h.refuses(h.create(h.here, forAnn), "has lost its permissions")
			h.expectTenants(0)

			h.change(auth.AddUser("new", nil), auth.AddUser("admin", nil),
				auth.GrantRole("admin", auth.Root), auth.RevokeRole("admin", auth.Root))
			h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"new"}}), nil)
			h.is(h.put("new", "anything"), nil)
			h.refuses(join(), "has lost its permissions")
			h.refuses(h.here.Change(h.by("root"), auth.JoinTenant("t", []string{"admin"})), "lost")

			h.change(auth.GrantPermission("reader", auth.NewPermission(annsKeys, auth.Read)),
				auth.GrantRole("ann", "reader"))
			h.is(join(), nil)
		})
	}
}

func TestRefusedJoinNamesTheUsersPrefix(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		keys := auth.NewPermission(kv.PrefixRange([]byte("/a/")), auth.Read)
		h.change(auth.GrantPermission("reader", keys))
		h.is(h.put("root", "/a/1"), nil)
		h.refuses(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"alice"}}),
			`miruvor tenant create t --prefix "/a/"`)
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Prefix: []byte("/a/")}), nil)
		if n := h.count("alice", "/a/"); n != 1 {
			h.t.Fatalf("after the advice, alice has %d keys", n)
		}
	})
}

func TestJoinWaitsForTheUpgradeOfAllNodes(t *testing.T) {
	withUserToJoin(t, func(h *hostCluster, join func() error) {
		h.mortal.rolling.Store(true)
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"ann"}}), kv.ErrNotReady)
		h.expectTenants(0)
		h.change(auth.AddUser("new", nil)) // it has no permissions, so it writes nothing
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"new"}}), nil)
		h.is(join(), kv.ErrNotReady)
		h.mortal.rolling.Store(false)
		h.is(join(), nil)
	})
}
