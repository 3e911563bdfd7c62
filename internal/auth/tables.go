package auth

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
)

// Root names both the superuser role and the user that must exist before authentication
// can be enabled.
const Root = "root"

// Access is the kind of access that a permission grants.
type Access uint8

// The kinds of access. The numbers are etcd's.
const (
	Read Access = iota
	Write
	ReadWrite
)

// Permission allows access to a key or a range of keys.
type Permission struct {
	Key []byte `json:"key"`
	// RangeEnd is empty for a single key, and the single byte 0 for no upper bound, as
	// in etcd.
	RangeEnd []byte `json:"range_end,omitempty"`
	Access   Access `json:"access"`
}

// NewPermission returns a permission for a range of keys.
func NewPermission(keys kv.Range, access Access) Permission {
	p := Permission{Key: keys.Start, RangeEnd: keys.End, Access: access}
	switch {
	case keys.IsPoint():
		p.RangeEnd = nil
	case len(keys.End) == 0:
		p.RangeEnd = []byte{0}
	}
	if len(p.Key) == 0 {
		p.Key = lowestKey
	}
	return p
}

// Keys returns the keys of the permission.
func (p *Permission) Keys() kv.Range {
	return kv.Compare{Key: p.Key, RangeEnd: p.RangeEnd}.Keys()
}

// sameKeys reports whether two permissions are for the same keys.
func (p *Permission) sameKeys(o *Permission) bool {
	return string(p.Key) == string(o.Key) && string(p.RangeEnd) == string(o.RangeEnd)
}

// User is a user. Roles are in ascending order.
type User struct {
	Name string `json:"name"`
	// Tenant is empty for a user of the default tenant.
	Tenant string `json:"tenant,omitempty"`
	// TenantID is only in the record. It tells that tenant from a later one of its name.
	TenantID kv.TenantID `json:"tenant_id,omitempty"`
	// PasswordHash is bcrypt's. It is empty if the user signs in by certificate only.
	PasswordHash []byte   `json:"password_hash,omitempty"`
	Roles        []string `json:"roles,omitempty"`
	// Limited keeps the user to its roles in a tenant with a key space of its own: see IsLimited.
	Limited bool `json:"limited,omitempty"`
	// Revoked is set once the user has lost all its permissions in the default tenant: see joins.
	Revoked bool `json:"revoked,omitempty"`
	// PasswordRevision is the revision of the tables in which the user got the
	// password. JSON Web Tokens of earlier revisions are invalid. 0 is unknown.
	PasswordRevision uint64 `json:"password_revision,omitempty"`
	// Share is the user's weight and limits.
	Share kv.Share `json:"share,omitzero"`
}

// Has reports whether the user has a role.
func (u *User) Has(role string) bool {
	_, found := slices.BinarySearch(u.Roles, role)
	return found
}

// Role is a set of permissions, which are ordered by their keys.
type Role struct {
	Name        string       `json:"name"`
	Permissions []Permission `json:"permissions,omitempty"`
}

// Tables has all users, roles and tenants, ordered by name. Tables are immutable: a change returns
// a new value.
type Tables struct {
	// Revision grows with each change. It is 1 in a new cluster.
	Revision uint64 `json:"revision"`
	// Enabled is true if authentication is enabled.
	Enabled bool   `json:"enabled"`
	Users   []User `json:"users,omitempty"`
	Roles   []Role `json:"roles,omitempty"`
	// Tenants are those of the catalog. In the record, they and Dropped are a tenancy.Listing.
	Tenants []Tenant     `json:"tenants,omitempty"`
	Dropped []kv.ShardID `json:"dropped,omitempty"`
	// Retired is set only in a history file, for the tenants that were removed during it.
	Retired placement.Retired `json:"retired,omitempty"`
	// TokenKey signs tokens. Enabling authentication creates a new one. Without one, as
	// after a restore, no token is valid, and the next sign-in creates a key.
	TokenKey []byte `json:"token_key,omitempty"`
	// SignedOut has the tokens that have ended before their time. Like TokenKey, it stays in its
	// cluster.
	SignedOut map[tokenID]signOut `json:"signed_out,omitempty"`
	// Held is only in the record. It has the users whose requests wait for a join: see Keeper.hold.
	Held []string `json:"held,omitempty"`
}

// IsEmpty reports whether there is no user, role or tenant.
func (t *Tables) IsEmpty() bool { return len(t.Users)+len(t.Roles)+len(t.Tenants) == 0 }

// Portable returns the tables for a backup, without the token signing key and dropped shards.
func (t *Tables) Portable() *Tables {
	portable := *t
	portable.TokenKey, portable.SignedOut, portable.Dropped, portable.Held = nil, nil, nil, nil
	return &portable
}

// ReadTables returns the users, roles and tenants, for the node itself, without a check
// of the caller.
func ReadTables(ctx context.Context, records kv.RecordStore) (*Tables, error) {
	r, err := records.Record(ctx, kv.RecordAuth, 0)
	if err != nil {
		return nil, err
	}
	t, err := ParseTables(r)
	if host, ok := records.(Host); ok && err == nil {
		err = host.RefreshMap(ctx)
		t = t.joined(tenancy.NewCatalog(host.ShardMap(), t.Tenants))
	}
	return &t, err
}

// User returns a user.
func (t *Tables) User(name string) (User, error) {
	i, found := t.findUser(name)
	if !found {
		return User{}, noUser(name)
	}
	return t.Users[i], nil
}

// Role returns a role. The role root has all permissions.
func (t *Tables) Role(name string) (Role, error) {
	i, found := t.findRole(name)
	if !found {
		return Role{}, noRole(name)
	}
	if name == Root {
		all := Permission{Key: []byte{}, RangeEnd: []byte{0}, Access: ReadWrite}
		return Role{Name: Root, Permissions: []Permission{all}}, nil
	}
	return t.Roles[i], nil
}

// notePasswords sets PasswordRevision for users who are new or whose password changed.
func (t *Tables) notePasswords(before *Tables) {
	isCopy := false
	for _, i := range t.changedUsers(before) {
		u := t.Users[i]
		if old, err := before.User(u.Name); err == nil &&
			bytes.Equal(old.PasswordHash, u.PasswordHash) && u.PasswordRevision <= t.Revision {
			continue
		}
		t.forgetSignOuts(u.Name)
		if u.PasswordRevision == t.Revision {
			continue
		}
		if !isCopy {
			t.Users, isCopy = slices.Clone(t.Users), true
		}
		t.Users[i].PasswordRevision = t.Revision
	}
}

func (t *Tables) findUser(name string) (int, bool) {
	return slices.BinarySearchFunc(t.Users, name, func(u User, name string) int {
		return strings.Compare(u.Name, name)
	})
}

func (t *Tables) findRole(name string) (int, bool) {
	return slices.BinarySearchFunc(t.Roles, name, func(r Role, name string) int {
		return strings.Compare(r.Name, name)
	})
}

// IsEnabled reports whether a kv.RecordAuth record enables authentication. It fails
// closed: an unreadable record counts as enabled.
func IsEnabled(r kv.Record) bool {
	t, err := ParseTables(r)
	return err != nil || t.Enabled
}
