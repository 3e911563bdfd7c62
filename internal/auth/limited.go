package auth

// IsLimited reports whether a user in a tenant with a key space of its own has only the permissions
// of its roles. Otherwise it may use all keys there.
//
// Release 0.3.0 ignored roles in such tenants. The users that it has stored keep their rights,
// unless their roles can only read.
func (t *Tables) IsLimited(u *User) bool {
	if home := t.named(u.Tenant); home == nil || !home.HasOwnKeys() {
		return false
	}
	var reads, writes bool
	for _, name := range u.Roles {
		role, _ := t.Role(name) // one that does not exist has no permissions
		for _, p := range role.Permissions {
			reads, writes = reads || p.Access != Write, writes || p.Access != Read
		}
	}
	return u.Limited || reads && !writes
}

// limitUsers marks the users who bring a role to their tenant, as GrantRole marks those who get one
// there. The mark stays, so that the loss of its last role gives a user no rights.
func limitUsers(before, after *Tables) {
	if len(after.Tenants) == 0 {
		return
	}
	for _, i := range after.affectedUsers(before) {
		u := after.Users[i]
		if home := after.named(u.Tenant); u.Limited || home == nil || !home.HasOwnKeys() {
			continue
		}
		old, _ := before.User(u.Name)
		// The roles from before the change count too, since it may revoke them as the user joins.
		brings := old.Tenant != u.Tenant && len(old.Roles)+len(u.Roles) > 0
		if brings || before.IsLimited(&old) && !after.IsLimited(&u) {
			u.Limited = true
			after.Users = replaced(after.Users, i, u)
		}
	}
}
