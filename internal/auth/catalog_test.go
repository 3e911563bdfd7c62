package auth_test

import (
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// addListed adds a tenant and a user of its name, as release 0.3.0 stores them.
func (h *hostCluster) addListed(t auth.Tenant) kv.ShardID {
	t.Shard = h.addDetached(t.Name)
	synctest.Wait() // or a keeper may change the record meanwhile
	tables, version := h.record()
	tables.Tenants = append(tables.Tenants, t)
	tables.Users = append(tables.Users, auth.User{Name: t.Name, Tenant: t.Name})
	data, _ := json.Marshal(tables)
	_, err := h.host.ReplaceRecord(h.t.Context(), kv.RecordAuth, version, data)
	h.is(err, nil)
	return t.Shard
}

func (h *hostCluster) record() (auth.Tables, uint64) {
	r, _ := h.host.LocalRecord(kv.RecordAuth)
	tables, err := auth.ParseTables(r)
	h.is(err, nil)
	return tables, r.Version
}

func TestListedTenantsAreImportedAtOnce(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.addListed(auth.Tenant{Name: "shop"})
		h.is(h.put("shop", "a"), nil)
		<-time.After(2 * time.Second)
		if tables, _ := h.record(); len(tables.Tenants) != 0 || h.count("shop", "") != 1 {
			h.t.Fatalf("after the import: %+v", tables)
		}
		h.expectTenants(1)
	})
}

func TestListedTenantWithoutUsersStaysUntilItIsEmpty(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.addListed(auth.Tenant{Name: "t", Prefix: []byte("/t/")})
		h.is(h.put("t", "/t/1"), kv.ErrPermissionDenied)
		h.is(h.put("root", "/t/1"), nil)
		h.change(auth.DeleteUser("t"))
		all := kv.DeleteRequest{Range: kv.PrefixRange([]byte("/t/"))}
		_, err := kv.Delete(h.by("root"), h.there, all)
		h.is(err, nil)
		h.expectTenants(0)
	})
}

func TestHandoversOf030End(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		h.is(h.put("root", "/t/1"), nil)
		h.addListed(auth.Tenant{Name: "s", Handover: tenancy.Handover{ID: "1", Restore: true}})
		h.addListed(auth.Tenant{
			Name: "t", Prefix: []byte("/t/"), Handover: tenancy.Handover{ID: "2"},
		})
		<-time.After(time.Minute)
		h.is(h.put("s", "a"), nil)
		if h.expectTenants(1); h.count("root", "/t/") != 1 {
			h.t.Error("a key is hidden")
		}
	})
}

// A recovery may keep users from before their tenant was deleted, and its name given to another.
func TestUserReachesNoLaterTenantOfTheName(t *testing.T) {
	inHosting(t, func(h *hostCluster) {
		old, err := h.here.CreateTenant(h.by("root"), auth.NewTenant{Name: "t"})
		h.is(err, nil)
		before, _ := h.host.LocalRecord(kv.RecordAuth)
		h.is(h.host.ChangeMap(h.t.Context(), tenancy.Delete(old.Identity(), 0)), nil)
		h.is(h.create(h.here, auth.NewTenant{Name: "t", Users: []string{"alice"}}), nil)
		_, version := h.record()
		_, err = h.host.ReplaceRecord(h.t.Context(), kv.RecordAuth, version, before.Data)
		h.is(err, nil)
		h.is(h.put("t", "a"), kv.ErrPermissionDenied)
	})
}
