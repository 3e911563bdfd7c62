package auth

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/miruvor/miruvor/internal/kv"
)

// Change returns changed tables. The result may share memory with t, which it does not
// modify.
type Change func(t Tables) (Tables, error)

// errUnchanged means that a change is a no-op.
var errUnchanged = errors.New("nothing to change")

// errRootNeeded is the error for a change after which nobody could disable authentication.
func errRootNeeded(what string) error {
	return kv.Because(ErrNotAllowed, "%s is needed as long as authentication is enabled", what)
}

// errNameNotText is the error for a name that JSON would store as another, which may be taken.
func errNameNotText(name string) error { return kv.Invalid("name: %q is not UTF-8", name) }

// withUsers returns the tables with other users, at the next revision.
func (t Tables) withUsers(users []User) Tables {
	t.Users = users
	t.Revision++
	return t
}

// withRoles returns the tables with other roles, at the next revision.
func (t Tables) withRoles(roles []Role) Tables {
	t.Roles = roles
	t.Revision++
	return t
}

// replaced returns a copy of list with one element replaced.
func replaced[T any](list []T, i int, element T) []T {
	list = slices.Clone(list)
	list[i] = element
	return list
}

// Enable enables authentication, with tokenKey as the new signing key. As in etcd, the
// revision does not change.
func Enable(tokenKey []byte) Change {
	return func(t Tables) (Tables, error) {
		root, err := t.User(Root)
		switch {
		case t.Enabled:
			return t, errUnchanged
		case err != nil:
			return t, ErrRootUserMissing
		case !root.Has(Root):
			return t, ErrRootRoleMissing
		}
		t.Enabled, t.TokenKey = true, tokenKey
		return t, nil
	}
}

// Disable disables authentication. Users and roles are kept.
func Disable(t Tables) (Tables, error) {
	if !t.Enabled {
		return t, errUnchanged
	}
	if len(t.Tenants) > 0 {
		return t, kv.Invalid("authentication can't be disabled while there are tenants, such as %q",
			t.Tenants[0].Name)
	}
	t.Enabled = false
	t.Revision++
	return t, nil
}

// AddUser adds a user without roles. Without a hash the user has no password.
func AddUser(name string, passwordHash []byte) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findUser(name)
		switch {
		case name == "":
			return t, ErrUserNameEmpty
		case !utf8.ValidString(name):
			return t, errNameNotText(name)
		case found:
			return t, ErrUserExists
		}
		// With the revision that it will most likely get, notePasswords needs no second copy.
		u := User{Name: name, PasswordHash: passwordHash, PasswordRevision: t.Revision + 1}
		return t.withUsers(slices.Concat(t.Users[:i], []User{u}, t.Users[i:])), nil
	}
}

// DeleteUser deletes a user. The user root stays as long as authentication is enabled.
func DeleteUser(name string) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findUser(name)
		switch {
		case t.Enabled && name == Root:
			return t, errRootNeeded("the user root")
		case !found:
			return t, noUser(name)
		}
		return t.withUsers(slices.Delete(slices.Clone(t.Users), i, i+1)), nil
	}
}

// SetPassword replaces a user's password. A passwordless user stays passwordless.
func SetPassword(name string, passwordHash []byte) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findUser(name)
		if !found {
			return t, noUser(name)
		}
		u := t.Users[i]
		if len(u.PasswordHash) > 0 {
			u.PasswordHash = passwordHash
		}
		return t.withUsers(replaced(t.Users, i, u)), nil
	}
}

// GrantRole gives a user a role. The role root need not exist.
func GrantRole(user, role string) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findUser(user)
		if !found {
			return t, noUser(user)
		}
		if _, found := t.findRole(role); !found && role != Root {
			return t, noRole(role)
		}
		u := t.Users[i]
		if role == Root && u.Tenant != "" {
			return t, errRootInTenant(user)
		}
		at, has := slices.BinarySearch(u.Roles, role)
		if has {
			return t, errUnchanged
		}
		u.Roles = slices.Insert(slices.Clone(u.Roles), at, role)
		if home := t.named(u.Tenant); home != nil && home.HasOwnKeys() {
			u.Limited = true // also if the same change goes on to revoke the role
		}
		return t.withUsers(replaced(t.Users, i, u)), nil
	}
}

// RevokeRole takes a role from a user. The user root keeps the role root as long as
// authentication is enabled.
func RevokeRole(user, role string) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findUser(user)
		switch {
		case t.Enabled && user == Root && role == Root:
			return t, errRootNeeded("the role root of the user root")
		case !found:
			return t, noUser(user)
		case !t.Users[i].Has(role):
			return t, ErrRoleNotGranted
		}
		return t.withUsers(replaced(t.Users, i, t.Users[i].without(role))), nil
	}
}

func (u User) without(role string) User {
	u.Roles = slices.DeleteFunc(slices.Clone(u.Roles), func(r string) bool { return r == role })
	return u
}

// AddRole adds a role without permissions.
func AddRole(name string) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findRole(name)
		switch {
		case name == "":
			return t, ErrRoleNameEmpty
		case !utf8.ValidString(name):
			return t, errNameNotText(name)
		case found:
			return t, ErrRoleExists
		}
		return t.withRoles(slices.Concat(t.Roles[:i], []Role{{Name: name}}, t.Roles[i:])), nil
	}
}

// DeleteRole deletes a role and takes it from all users.
func DeleteRole(name string) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findRole(name)
		switch {
		case t.Enabled && name == Root:
			return t, errRootNeeded("the role root")
		case !found:
			return t, noRole(name)
		}
		t = t.withRoles(slices.Delete(slices.Clone(t.Roles), i, i+1))
		t.Users = slices.Clone(t.Users)
		for i, u := range t.Users {
			if u.Has(name) {
				t.Users[i] = u.without(name)
			}
		}
		return t, nil
	}
}

// GrantPermission adds a permission to a role. It replaces the one for the same keys.
func GrantPermission(role string, p Permission) Change {
	return func(t Tables) (Tables, error) {
		if !p.valid() {
			return t, kv.Because(ErrNotAllowed, "the permission is for no keys")
		}
		i, found := t.findRole(role)
		if !found {
			return t, noRole(role)
		}
		r := t.Roles[i]
		r.Permissions = slices.DeleteFunc(slices.Clone(r.Permissions), p.isFor)
		r.Permissions = append(r.Permissions, p)
		slices.SortFunc(r.Permissions, func(a, b Permission) int {
			return cmp.Or(bytes.Compare(a.Key, b.Key), bytes.Compare(a.RangeEnd, b.RangeEnd))
		})
		return t.withRoles(replaced(t.Roles, i, r)), nil
	}
}

// valid reports whether a permission has keys at all.
func (p *Permission) valid() bool {
	keys := p.Keys()
	return len(p.Key) > 0 && p.Access <= ReadWrite &&
		(len(keys.End) == 0 || bytes.Compare(keys.Start, keys.End) < 0)
}

func (p *Permission) isFor(o Permission) bool { return p.sameKeys(&o) }

// RevokePermission takes a permission from a role. It is named by its keys, just as it
// was granted.
func RevokePermission(role string, key, rangeEnd []byte) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findRole(role)
		if !found {
			return t, noRole(role)
		}
		r, p := t.Roles[i], Permission{Key: key, RangeEnd: rangeEnd}
		r.Permissions = slices.DeleteFunc(slices.Clone(r.Permissions), p.isFor)
		if len(r.Permissions) == len(t.Roles[i].Permissions) {
			return t, ErrPermissionNotGranted
		}
		return t.withRoles(replaced(t.Roles, i, r)), nil
	}
}

// All combines changes into one atomic change.
func All(changes ...Change) Change {
	return func(t Tables) (Tables, error) {
		before := t.Revision
		for _, change := range changes {
			after, err := change(t)
			if err != nil && !errors.Is(err, errUnchanged) {
				return t, err
			}
			t = after
		}
		if t.Revision == before {
			return t, errUnchanged
		}
		t.Revision = before + 1
		return t, nil
	}
}

// PutUser adds a user, or changes a user's password. Without a hash, an existing user
// stays unchanged.
func PutUser(name string, passwordHash []byte) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findUser(name)
		switch {
		case !found:
			return AddUser(name, passwordHash)(t)
		case passwordHash == nil:
			return t, errUnchanged
		}
		u := t.Users[i]
		u.PasswordHash = passwordHash
		return t.withUsers(replaced(t.Users, i, u)), nil
	}
}

// SetRoles gives a user these roles and takes away all others.
func SetRoles(user string, roles []string) Change {
	return func(t Tables) (Tables, error) {
		u, err := t.User(user)
		if err != nil {
			return t, err
		}
		var changes []Change
		for _, role := range roles {
			changes = append(changes, GrantRole(user, role))
		}
		for _, role := range u.Roles {
			if !slices.Contains(roles, role) {
				changes = append(changes, RevokeRole(user, role))
			}
		}
		return All(changes...)(t)
	}
}

// PutRole adds a role, unless it exists.
func PutRole(name string) Change {
	return func(t Tables) (Tables, error) {
		if _, found := t.findRole(name); found {
			return t, errUnchanged
		}
		return AddRole(name)(t)
	}
}

// SetPermissions gives a role these permissions and takes away all others.
func SetPermissions(role string, permissions []Permission) Change {
	return func(t Tables) (Tables, error) {
		i, found := t.findRole(role)
		if !found {
			return t, noRole(role)
		}
		var changes []Change
		for _, p := range t.Roles[i].Permissions {
			if !slices.ContainsFunc(permissions, p.isFor) {
				changes = append(changes, RevokePermission(role, p.Key, p.RangeEnd))
			}
		}
		for _, p := range permissions {
			changes = append(changes, GrantPermission(role, p))
		}
		return All(changes...)(t)
	}
}

// RequireUserExists is a precondition for All: it fails unless the user exists.
func RequireUserExists(name string) Change {
	return func(t Tables) (Tables, error) {
		if _, err := t.User(name); err != nil {
			return t, err
		}
		return t, errUnchanged
	}
}

// RequireRoleExists is a precondition for All: it fails unless the role exists.
func RequireRoleExists(name string) Change {
	return func(t Tables) (Tables, error) {
		if _, err := t.Role(name); err != nil {
			return t, err
		}
		return t, errUnchanged
	}
}
