package auth

import (
	"errors"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// noUser leaves out what follows a colon: user add takes a password there, and errors are recorded.
func noUser(name string) error {
	if user, _, cut := strings.Cut(name, ":"); cut {
		name = user + ":…"
	}
	return kv.Because(ErrUserNotFound, "there is no user %q", name)
}

func noRole(name string) error { return kv.Because(ErrRoleNotFound, "there is no role %q", name) }

// The errors of users and roles. Each API translates them by its table.
var (
	// ErrNotEnabled refuses a request for a token while authentication is disabled.
	ErrNotEnabled = errors.New("authentication is not enabled")
	// ErrRootUserMissing and ErrRootRoleMissing are why authentication can't be enabled:
	// nobody could disable it.
	ErrRootUserMissing = errors.New(
		"the user root does not exist; miruvor user add root --role root adds it")
	ErrRootRoleMissing = errors.New("the user root does not have the role root")
	ErrUserExists      = errors.New("the user exists already")
	ErrUserNotFound    = errors.New("the user does not exist")
	ErrUserNameEmpty   = errors.New("the user name is empty")
	ErrRoleExists      = errors.New("the role exists already")
	ErrRoleNotFound    = errors.New("the role does not exist")
	ErrRoleNameEmpty   = errors.New("the role name is empty")
	// ErrRoleNotGranted refuses to revoke a role that the user doesn't have.
	ErrRoleNotGranted = errors.New("the user does not have the role")
	// ErrPermissionMissing is a request that names no permission.
	ErrPermissionMissing = errors.New("no permission is named")
	// ErrPermissionNotGranted refuses to revoke a permission that the role doesn't have.
	ErrPermissionNotGranted = errors.New("the role does not have the permission")
	// ErrNotAllowed is a change that makes no sense, or would lock everybody out.
	ErrNotAllowed = errors.New("the change is not allowed")

	// ErrNoCredentials is a request without a user.
	ErrNoCredentials = kv.Because(kv.ErrUnauthenticated,
		"sign in: a user name and password, a token, or a client certificate is needed")
	// ErrSignIn means that the user name or password is wrong.
	ErrSignIn = kv.Because(kv.ErrUnauthenticated, "the user name or the password is wrong")
	// ErrToken means that a token is malformed, expired, signed out, or older than the user's
	// password.
	ErrToken = kv.Because(kv.ErrUnauthenticated, "the token is not valid; sign in again")
	// ErrTokenRevision means that a JSON Web Token predates a change of users or roles.
	ErrTokenRevision = kv.Because(kv.ErrUnauthenticated,
		"the users and roles have changed since the token was made; sign in again")
	// ErrVerifyOnly is a request for a token at a node that has only the public key. The text
	// is etcd's.
	ErrVerifyOnly = errors.New("auth: token signing attempted with verify-only key")
)
