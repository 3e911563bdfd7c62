package auth

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Equal reports whether two tables allow the same, by the same passwords. It ignores revisions,
// shares, the key for tokens, and the permissions of the role root.
func (t *Tables) Equal(o *Tables) bool {
	sameUser := func(a, b User) bool {
		return a.Name == b.Name && bytes.Equal(a.PasswordHash, b.PasswordHash) &&
			slices.Equal(a.Roles, b.Roles)
	}
	sameRole := func(a, b Role) bool {
		return a.Name == b.Name &&
			(a.Name == Root || slices.EqualFunc(a.Permissions, b.Permissions, Permission.Equal))
	}
	return t.Enabled == o.Enabled && slices.EqualFunc(t.Users, o.Users, sameUser) &&
		slices.EqualFunc(t.Roles, o.Roles, sameRole)
}

// Equal reports whether two permissions are the same.
func (p Permission) Equal(o Permission) bool { return p.sameKeys(&o) && p.Access == o.Access }

// Mirror returns the tables of another cluster as the successor of t. Tokens stay valid unless
// their user has a new password.
func (t *Tables) Mirror(source *Tables) Tables {
	next := *source
	next.SignedOut = t.SignedOut
	if next.Users, next.TokenKey = slices.Clone(source.Users), nil; t.Enabled && next.Enabled {
		next.TokenKey = t.TokenKey
	}
	for i := range next.Users {
		old, _ := t.User(next.Users[i].Name)
		next.Users[i].PasswordRevision = min(old.PasswordRevision, next.Revision)
		next.Users[i].Share = cmp.Or(next.Users[i].Share, old.Share) // etcd's API has none
	}
	next.notePasswords(t)
	return next
}

// WithPasswordsOf returns t with the passwords that its users have in other tables.
func (t *Tables) WithPasswordsOf(o *Tables) Tables {
	next := *t
	next.Users = slices.Clone(t.Users)
	for i := range next.Users {
		old, _ := o.User(next.Users[i].Name)
		next.Users[i].PasswordHash = old.PasswordHash
	}
	return next
}

// Adopt is Mirror for the result of ForStandby, which has shares.
func (t *Tables) Adopt(source *Tables) Tables {
	next := t.Mirror(source)
	for i := range next.Users {
		next.Users[i].Share = source.Users[i].Share
	}
	return next
}

// WithoutJoins returns t, in which some users have not left the default tenant yet. A user whose
// roles would allow it more there than in the tables before gets no tenant, and so no rights.
func (t Tables) WithoutJoins(users []User, before *Tables) *Tables {
	t.Users = slices.Clone(t.Users)
	for _, joiner := range users {
		i, _ := t.findUser(joiner.Name)
		u := &t.Users[i]
		old, _ := before.User(u.Name)
		u.Tenant, u.TenantID = "", 0
		if old.Tenant != "" || !rightsOf(before, &old).include(rightsOf(&t, u)) {
			u.Tenant = DeletedTenant
		}
	}
	return &t
}

// ReaderOf returns a function that reports whether a user may read a key.
func (t *Tables) ReaderOf(user string) func(key []byte) bool {
	u, _ := t.User(user) // one that does not exist has no permissions
	r := rightsOf(t, &u)
	return func(key []byte) bool { return r.mayRead(kv.PointRange(key)) }
}

// Same is Equal that also compares the revisions, and all that etcd's API lacks.
func (t *Tables) Same(o *Tables) bool {
	sameUser := func(a, b User) bool {
		return a.Tenant == b.Tenant && a.TenantID == b.TenantID && a.Limited == b.Limited &&
			a.Share == b.Share
	}
	return t.Revision == o.Revision && t.Equal(o) && len(t.Tenants) == len(o.Tenants) &&
		slices.EqualFunc(t.Users, o.Users, sameUser)
}

// SetsShare reports whether a user has another share than in earlier tables.
func (t *Tables) SetsShare(before *Tables) bool {
	return slices.ContainsFunc(t.Users, func(u User) bool {
		old, _ := before.User(u.Name)
		return u.Share != old.Share
	})
}
