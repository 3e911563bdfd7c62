package auth_test

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

var addViewer = auth.All(auth.AddRole("viewer"), auth.AddUser("eve", nil),
	auth.GrantPermission("viewer", auth.NewPermission(kv.PrefixRange([]byte("a")), auth.Read)))

// No order of changes gives a user in a tenant more than its roles allow.
func TestRolesCountInATenant(t *testing.T) {
	grant, join := auth.GrantRole("eve", "viewer"), auth.JoinTenant("shop", []string{"eve"})
	for _, steps := range [][]auth.Change{
		{grant, join, auth.RevokeRole("eve", "viewer")},
		{join, grant, auth.DeleteRole("viewer")},
	} {
		inHosting(t, func(h *hostCluster) {
			h.is(h.create(h.there, auth.NewTenant{Name: "shop"}), nil)
			h.is(h.put("shop", "a"), nil)
			for _, change := range []auth.Change{addViewer, steps[0], steps[1]} {
				h.is(h.there.Change(h.by("root"), change), nil)
			}
			if n := h.count("eve", "a"); n != 1 {
				h.t.Errorf("the viewer reads %d keys", n)
			}
			h.is(h.put("eve", "a"), kv.ErrPermissionDenied)
			_, err := h.there.Compact(h.by("eve"), 2)
			h.is(err, kv.ErrPermissionDenied)
			h.is(h.there.Change(h.by("root"), steps[2]), nil)
			h.is(h.put("eve", "a"), kv.ErrPermissionDenied)
		})
	}
}

func TestOneChangeThatAlsoRevokesGivesNoRights(t *testing.T) {
	grant, join := auth.GrantRole("eve", "viewer"), auth.JoinTenant("shop", []string{"eve"})
	revoke := auth.RevokeRole("eve", "viewer")
	for name, steps := range map[string][]auth.Change{
		"join and revoke":        {grant, auth.All(join, revoke)},
		"revoke and join":        {grant, auth.All(revoke, join)},
		"join and set no roles":  {grant, auth.All(join, auth.SetRoles("eve", nil))},
		"join and delete role":   {grant, auth.All(join, auth.DeleteRole("viewer"))},
		"join, grant and revoke": {auth.All(join, grant, revoke)},
		"grant and revoke":       {join, auth.All(grant, revoke)},
	} {
		inHosting(t, func(h *hostCluster) {
			h.is(h.create(h.there, auth.NewTenant{Name: "shop"}), nil)
			for _, change := range append([]auth.Change{addViewer}, steps...) {
				h.is(h.there.Change(h.by("root"), change), nil)
			}
			if err := h.put("eve", "a"); !errors.Is(err, kv.ErrPermissionDenied) {
				h.t.Errorf("%s: a put returns %v", name, err)
			}
		})
	}
}

func TestRolesThatAnEarlierReleaseIgnored(t *testing.T) {
	for access, want := range map[auth.Access]bool{auth.Read: true, auth.ReadWrite: false} {
		tables := auth.Tables{
			Tenants: []auth.Tenant{{Name: "shop", Shard: kv.FirstTenant}},
			Roles:   []auth.Role{{Name: "r", Permissions: []auth.Permission{{Access: access}}}},
		}
		if got := tables.IsLimited(&auth.User{Tenant: "shop", Roles: []string{"r"}}); got != want {
			t.Errorf("with access %d, limited is %v", access, got)
		}
	}
}
