package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// Auth says whether authentication is enabled: {"enabled":true}.
type Auth struct {
	Enabled *bool `json:"enabled"`
}

// Token is the token of a user who has signed in: {"token":"…"}.
type Token struct {
	Token string `json:"token"`
}

// User is a user: {"name":"ann","roles":["reader"]}. A password is only ever sent to a
// server.
type User struct {
	Name string `json:"name"`
	// Tenant is missing for the default tenant. A request can give one to a user who has none.
	Tenant string `json:"tenant,omitempty"`
	// Limited means that its roles count, although its tenant has no prefix. Requests ignore it.
	Limited bool `json:"limited,omitempty"`
	// Password may be missing: a new user then signs in with a client certificate, and
	// an existing one keeps the password.
	Password *string `json:"password,omitempty"`
	// Roles replace the user's roles, unless they are missing.
	Roles *[]string `json:"roles,omitempty"`
	// Grant and Revoke are roles to add and to take away.
	Grant  []string `json:"grant,omitempty"`
	Revoke []string `json:"revoke,omitempty"`
	// Share replaces the user's weight and limits, unless it is missing.
	Share *kv.Share `json:"share,omitempty"`
}

// Users is a list of users: {"users":[…]}.
type Users struct {
	Users []User `json:"users"`
}

// Role is a role: {"name":"reader","permissions":[{"prefix":"app/","access":"read"}]}.
type Role struct {
	Name string `json:"name"`
	// Permissions replace the role's permissions, unless they are missing.
	Permissions *[]Permission `json:"permissions,omitempty"`
	// Grant and Revoke are permissions to add and to take away.
	Grant  []Permission `json:"grant,omitempty"`
	Revoke []Permission `json:"revoke,omitempty"`
}

// Roles is a list of roles: {"roles":[…]}.
type Roles struct {
	Roles []Role `json:"roles"`
}

// Permission allows access to a key or to a range of keys: {"prefix":"app/","access":"read"}.
type Permission struct {
	Keys
	// Access is read, write or readwrite.
	Access string `json:"access,omitempty"`
}

// NewPermission returns a permission for a range of keys.
func NewPermission(keys kv.Range, access string) Permission {
	return Permission{Keys: keysOf(keys), Access: access}
}
