package auth_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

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
