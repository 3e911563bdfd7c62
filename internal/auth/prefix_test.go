package auth_test

import (
	"context"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

func grantPrefix(role, prefix string, access auth.Access) auth.Change {
	return auth.GrantPermission(role, auth.NewPermission(kv.PrefixRange([]byte(prefix)), access))
}

func userOf(name, prefix string) auth.Change {
	return auth.All(auth.AddUser(name, nil), auth.AddRole(name), auth.GrantRole(name, name),
		grantPrefix(name, prefix, auth.ReadWrite))
}

// TestPrefixInAnyOrder makes Kamaji's calls. The tenant stays until its key and its user are gone.
func TestPrefixInAnyOrder(t *testing.T) {
	for i, order := range []string{"kru", "kur", "rku", "ruk", "ukr", "urk"} {
		inHosting(t, func(h *hostCluster) {
			last := []auth.Change{grantPrefix("a", "/a/", auth.ReadWrite), auth.GrantRole("a", "a")}
			h.change(auth.AddUser("a", nil), auth.AddRole("a"), last[i%2], last[1-i%2])
			h.is(h.put("a", "/a/1"), nil)
			for n, call := range order {
				switch call {
				case 'k':
					all := kv.DeleteRequest{Range: kv.PrefixRange([]byte("/a/"))}
					if resp, err := kv.Delete(h.by("root"), h.there, all); !resp.Wrote() {
						h.t.Fatalf("%s: %+v, %v", order, resp, err)
					}
				case 'r':
					h.change(auth.DeleteRole("a"))
				case 'u':
					h.change(auth.DeleteUser("a"))
				}
				h.expectTenants(min(1, len(strings.Trim(order[n+1:], "r"))))
			}
		})
	}
}

func TestPrefixRules(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.is(h.put("root", "/used/1"), nil)
		h.change(grantPrefix("reader", "/a/b/", auth.Read), userOf("b", "/a/b/"),
			userOf("inner", "/a/b/c/"), userOf("outer", "/a/"), userOf("used", "/used/"),
			auth.AddUser("second", nil), auth.GrantRole("second", "b"))
		h.expectTenants(2)
		for user, want := range map[string]string{
			"alice": "a-b", "b": "a-b", "inner": "a-b", "second": "a-b", "outer": "",
			"used": "used",
		} {
			if got, err := h.there.TenantOf(h.by(user)); err != nil || got.Name != want {
				h.t.Errorf("%s is in %q, %v", user, got.Name, err)
			}
		}
		h.is(h.put("outer", "/a/b/1"), nil)
		if h.count("alice", "/a/b/") != 1 || h.count("used", "/used/") != 1 {
			h.t.Error("a key is hidden")
		}
		h.is(h.put("alice", "/a/b/1"), kv.ErrPermissionDenied)
		h.is(h.put("b", "/used/1"), kv.ErrPermissionDenied)
		_, err := h.there.Compact(h.by("inner"), 2)
		h.is(err, kv.ErrPermissionDenied)
		_, err = h.there.Compact(h.by("second"), 2)
		h.is(err, nil)

		_, err = h.there.Range(h.by("root"), kv.RangeRequest{})
		h.is(err, kv.ErrInvalid)
		put := kv.PutRequest{Key: []byte("/a/b/1")}
		_, err = h.there.Txn(h.by("root"), kv.TxnRequest{
			Compares: []kv.Compare{{Key: []byte("/used/1")}},
			Failure:  []kv.Op{{Txn: &kv.TxnRequest{Success: []kv.Op{{Put: &put}}}}},
		})
		h.is(err, kv.ErrInvalid)
		outside := auth.Credentials{CommonName: "root", Tenant: auth.DefaultTenant}
		_, err = kv.Put(auth.NewContext(h.t.Context(), outside), h.there, put)
		h.is(err, kv.ErrInvalid)
	})
}

// fencedWriter lets a prefix become a tenant while a transaction is on its way, and refuses that.
type fencedWriter struct {
	auth.Front
	h *hostCluster
}

func (w fencedWriter) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	w.h.change(userOf("a", "/a/"))
	changes := tenancy.ChangesOf(w.h.host.ShardMap(), kv.DefaultTenant)
	if changes.RerouteTxn(kv.RouteOf(ctx), &req) {
		return kv.TxnResponse{}, kv.ErrRerouted
	}
	return w.Front.Txn(ctx, req)
}

// A put follows its key. A transaction across the new border fails as a whole.
func TestWriteRacesClaim(t *testing.T) {
	for others, want := range []error{nil, kv.ErrInvalid} {
		inHosting(t, func(h *hostCluster) {
			var req kv.TxnRequest
			for _, key := range []string{"/a/1", "/b/1"}[:1+others] {
				req.Success = append(req.Success, kv.Op{Put: &kv.PutRequest{Key: []byte(key)}})
			}
			_, err := auth.NewGuard(fencedWriter{h.host, h}, h.there.Keeper).Txn(h.by("root"), req)
			h.is(err, want)
			left, _ := h.store.Range(h.t.Context(), kv.RangeRequest{})
			if seen := h.count("a", "/a/"); seen != 1-others || len(left.KVs) > 0 {
				h.t.Errorf("the tenant has %d keys, and default %v", seen, left.KVs)
			}
		})
	}
}
