package follow

import (
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
)

// keepsPasswords reports whether the users of after must have the passwords of before. Each change
// takes one revision. If the differences that are seen need them all, none is left for a password.
func keepsPasswords(before, after *auth.Tables) bool {
	changes := len(before.Users) - len(after.Users)
	if before.Enabled && !after.Enabled { // enabling takes no revision
		changes++
	}
	holders, regranted := map[string]int{}, map[string]int{}
	for _, u := range after.Users {
		old, err := before.User(u.Name)
		lost := slices.DeleteFunc(slices.Clone(old.Roles), u.Has)
		if err != nil || len(lost) > 1 { // it is new, or two changes may have replaced it
			return false
		}
		for _, name := range append(lost, slices.DeleteFunc(slices.Clone(u.Roles), old.Has)...) {
			regranted[name]++
		}
		for _, name := range u.Roles {
			holders[name]++
		}
	}
	names := map[string]bool{auth.Root: true} // it can be granted even if it does not exist
	for _, role := range slices.Concat(before.Roles, after.Roles) {
		names[role.Name] = true
	}
	for name := range names {
		changes += roleChanges(before, after, name, holders[name], regranted[name])
	}
	return after.Revision > 0 && after.Revision == before.Revision+uint64(changes)
}

// roleChanges returns a lower bound of the changes of a role. So many users hold it afterwards, and
// have got or lost it.
func roleChanges(before, after *auth.Tables, name string, holders, regranted int) int {
	old, wasMissing := before.Role(name)
	role, isMissing := after.Role(name)
	if name == auth.Root { // its permissions are not listed
		old.Permissions, role.Permissions = nil, nil
	}
	edited := changedRanges(old.Permissions, role.Permissions) + regranted
	switch {
	case wasMissing == nil && isMissing != nil:
		return 1 + holders
	case wasMissing != nil && isMissing == nil:
		edited++
	}
	return min(edited, 2+len(role.Permissions)+holders) // deleted, and added again
}

// changedRanges counts the ranges for which two lists allow something else.
func changedRanges(before, after []auth.Permission) (count int) {
	kinds := map[[2]string][2]int{}
	for side, list := range [][]auth.Permission{before, after} {
		for _, p := range list {
			keys := [2]string{string(p.Key), string(p.RangeEnd)}
			both := kinds[keys]
			both[side] |= 1 << p.Access
			kinds[keys] = both
		}
	}
	for _, both := range kinds {
		if both[0] != both[1] {
			count++
		}
	}
	return count
}
