package auth

import (
	"bytes"
	"reflect"
	"slices"
	"unsafe"
)

func userName(u *User) string     { return u.Name }
func roleName(r *Role) string     { return r.Name }
func tenantName(t *Tenant) string { return t.Name }

// equal compares all fields.
func (u *User) equal(o *User) bool {
	return u.Name == o.Name && u.Tenant == o.Tenant && u.TenantID == o.TenantID &&
		bytes.Equal(u.PasswordHash, o.PasswordHash) && slices.Equal(u.Roles, o.Roles) &&
		u.Limited == o.Limited && u.Revoked == o.Revoked &&
		u.PasswordRevision == o.PasswordRevision && u.Share == o.Share
}

// equal compares all fields.
func (r *Role) equal(o *Role) bool {
	return r.Name == o.Name && slices.EqualFunc(r.Permissions, o.Permissions, Permission.Equal)
}

func equalTenants(a, b *Tenant) bool { return reflect.DeepEqual(a, b) }

// unlike returns the indexes of the entries of list that other lacks, or has with other contents,
// and those of the entries of other that list lacks. If the lists are not in the order of their
// names, it may return more, but never fewer.
func unlike[T any](
	list, other []T, name func(*T) string, equal func(a, b *T) bool,
) (at, lacks []int) {
	if len(list) > 0 && len(list) == len(other) && &list[0] == &other[0] {
		return nil, nil
	}
	for i, j := 0, 0; i < len(list) || j < len(other); {
		switch both := i < len(list) && j < len(other); {
		case i%copiedRun == 0 && beginWithCopies(list[i:], other[j:]):
			i, j = i+copiedRun, j+copiedRun
		case both && equal(&list[i], &other[j]):
			i, j = i+1, j+1
		case both && name(&list[i]) == name(&other[j]):
			at, i, j = append(at, i), i+1, j+1
		case i == len(list) || both && name(&other[j]) < name(&list[i]):
			lacks, j = append(lacks, j), j+1
		default:
			at, i = append(at, i), i+1
		}
	}
	return at, lacks
}

// copiedRun is the number of entries that beginWithCopies compares.
const copiedRun = 64

// beginWithCopies reports whether two lists begin with the same bytes, pointers included. Nearly
// all entries of changed tables are such copies, and this is far faster than comparing contents.
func beginWithCopies[T any](a, b []T) bool {
	memory := func(list []T) []byte {
		return unsafe.Slice((*byte)(unsafe.Pointer(&list[0])), copiedRun*unsafe.Sizeof(list[0]))
	}
	return min(len(a), len(b)) >= copiedRun && bytes.Equal(memory(a), memory(b))
}

// differingNames returns those of the entries that are not the same in two lists.
func differingNames[T any](a, b []T, name func(*T) string, equal func(a, b *T) bool) []string {
	changed, names := changesTo(a, b, name, equal)
	for i := range changed {
		names = append(names, name(&changed[i]))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// changedUsers returns the indexes of the users that o lacks, or has with other contents.
func (t *Tables) changedUsers(o *Tables) []int {
	at, _ := unlike(t.Users, o.Users, userName, (*User).equal)
	return at
}

// affectedUsers is changedUsers, and adds those whose tenant or one of whose roles differs in o.
// All other users have the same rights and the same share in both tables.
func (t *Tables) affectedUsers(o *Tables) []int {
	at := t.changedUsers(o)
	roles := differingNames(t.Roles, o.Roles, roleName, (*Role).equal)
	tenants := differingNames(t.Tenants, o.Tenants, tenantName, equalTenants)
	if len(roles)+len(tenants) == 0 {
		return at
	}
	differs := func(role string) bool {
		_, found := slices.BinarySearch(roles, role)
		return found
	}
	for i := range t.Users {
		u := &t.Users[i]
		if _, found := slices.BinarySearch(tenants, u.Tenant); found ||
			slices.ContainsFunc(u.Roles, differs) {
			at = append(at, i)
		}
	}
	slices.Sort(at)
	return slices.Compact(at)
}
