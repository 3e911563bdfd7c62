package httpapi

import (
	"net/http"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// accessNames are the names of the kinds of access in JSON.
var accessNames = [...]string{auth.Read: "read", auth.Write: "write", auth.ReadWrite: "readwrite"}

// listRoles handles GET /v1/roles.
func (a *userAPI) listRoles(w http.ResponseWriter, r *http.Request) error {
	return a.showUsers(w, r, nil, func(t *auth.Tables) (any, error) {
		list := kvjson.Roles{Roles: make([]kvjson.Role, len(t.Roles))}
		for i := range t.Roles {
			list.Roles[i] = roleJSON(&t.Roles[i])
		}
		return list, nil
	})
}

func roleJSON(role *auth.Role) kvjson.Role {
	permissions := make([]kvjson.Permission, len(role.Permissions))
	for i := range role.Permissions {
		p := &role.Permissions[i]
		permissions[i] = kvjson.NewPermission(p.Keys(), accessNames[p.Access])
	}
	return kvjson.Role{Name: role.Name, Permissions: &permissions}
}

func showRole(name string) func(*auth.Tables) (any, error) {
	return func(t *auth.Tables) (any, error) {
		role, err := t.Role(name)
		return roleJSON(&role), err
	}
}

// getRole handles GET /v1/roles/{name}. Each user may see its own.
func (a *userAPI) getRole(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, roleRoute)
	if err != nil {
		return err
	}
	return a.showUsers(w, r, func(u *auth.User) bool { return u.Has(name) }, showRole(name))
}

// putRole handles PUT /v1/roles/{name}: it adds a role, or changes its permissions.
func (a *userAPI) putRole(w http.ResponseWriter, r *http.Request) error {
	return a.changeRole(w, r, auth.PutRole)
}

// patchRole handles PATCH /v1/roles/{name}: it changes a role that exists.
func (a *userAPI) patchRole(w http.ResponseWriter, r *http.Request) error {
	return a.changeRole(w, r, auth.RequireRoleExists)
}

func (a *userAPI) changeRole(
	w http.ResponseWriter, r *http.Request, first func(name string) auth.Change,
) error {
	var j kvjson.Role
	name, err := readNamed(w, r, roleRoute, &j, func() string { return j.Name })
	if err != nil {
		return err
	}
	changes := []auth.Change{first(name)}
	if j.Permissions != nil {
		permissions, err := readPermissions(*j.Permissions, true)
		if err != nil {
			return err
		}
		changes = append(changes, auth.SetPermissions(name, permissions))
	}
	grant, err := readPermissions(j.Grant, true)
	if err != nil {
		return err
	}
	revoke, err := readPermissions(j.Revoke, false)
	if err != nil {
		return err
	}
	for _, p := range grant {
		changes = append(changes, auth.GrantPermission(name, p))
	}
	for _, p := range revoke {
		changes = append(changes, auth.RevokePermission(name, p.Key, p.RangeEnd))
	}
	return a.changeUsers(w, r, auth.All(changes...), showRole(name))
}

// readPermissions parses permissions. Without withAccess, they have only their keys,
// for removal.
func readPermissions(list []kvjson.Permission, withAccess bool) ([]auth.Permission, error) {
	permissions := make([]auth.Permission, len(list))
	for i := range list {
		keys, err := list[i].Range()
		if err != nil {
			return nil, err
		}
		access, err := readAccess(list[i].Access)
		switch {
		case err != nil && withAccess:
			return nil, err
		case list[i].Access != "" && !withAccess:
			return nil, kv.Invalid("revoke: access is not given; a permission is named by its keys")
		}
		permissions[i] = auth.NewPermission(keys, access)
	}
	return permissions, nil
}

func readAccess(name string) (auth.Access, error) {
	for access, known := range accessNames {
		if name == known {
			return auth.Access(access), nil
		}
	}
	if name == "" {
		return 0, kv.Invalid("access is missing, it is read, write or readwrite")
	}
	return 0, kv.Invalid("access is %q, it must be read, write or readwrite", name)
}

// deleteRole handles DELETE /v1/roles/{name}.
func (a *userAPI) deleteRole(w http.ResponseWriter, r *http.Request) error {
	name, err := nameOf(r, roleRoute)
	if err == nil {
		err = requireEmpty(w, r)
	}
	if err != nil {
		return err
	}
	return a.changeUsers(w, r, auth.DeleteRole(name), nil)
}
