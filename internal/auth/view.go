package auth

import (
	"bytes"
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Credentials identify a caller. If there are several, the first in this order counts.
type Credentials struct {
	// Token is what SignIn returned.
	Token string
	// User and Password come from HTTP's basic authentication.
	User, Password string
	// CommonName is the name in a verified client certificate.
	CommonName string
}

type (
	credentialsKey struct{}
	nodeKey        struct{}
)

// NewContext returns a context for the requests of a caller.
func NewContext(ctx context.Context, c Credentials) context.Context {
	return context.WithValue(ctx, credentialsKey{}, &c)
}

// AsNode returns a context for the requests that a node makes on its own behalf. They
// may do everything, so callers must not see their results unless they have the
// permission.
func AsNode(ctx context.Context) context.Context {
	return context.WithValue(ctx, nodeKey{}, true)
}

// view is a node's state of the users and roles. It is never modified.
type view struct {
	tables  Tables
	version uint64
	rights  map[string]*rights
	// confirmed is the start of the last read that showed this to be the newest
	// version, and look its number; since is the start of the first such read. All are
	// zero for the stored copy.
	confirmed, since time.Time
	look             uint64
}

// counts reports whether requests may be checked by v. As long as authentication is
// disabled, it does so until another look shows that it is not.
func (v *view) counts() bool {
	return v != nil && !v.confirmed.IsZero() &&
		(!v.tables.Enabled || time.Since(v.confirmed) < validity)
}

func newView(r kv.Record) (*view, error) {
	t, err := parseTables(r)
	if err != nil {
		return nil, err
	}
	v := &view{
		tables: t, version: r.Version, rights: make(map[string]*rights, len(t.Users)),
	}
	for i := range t.Users {
		v.rights[t.Users[i].Name] = rightsOf(&t, &t.Users[i])
	}
	return v, nil
}

// caller is the user that a call is from.
type caller struct {
	User
	// outdated says that the token is of another revision of the tables.
	outdated bool
}

// caller returns the user that a context's credentials are of.
func (k *Keeper) caller(ctx context.Context, v *view) (caller, error) {
	c, _ := ctx.Value(credentialsKey{}).(*Credentials)
	var u User
	var err error
	switch {
	case c == nil || *c == (Credentials{}):
		err = ErrNoCredentials
	case c.Token != "" && k.policy.JWT != nil:
		return k.policy.JWT.caller(&v.tables, c.Token)
	case c.Token != "":
		u, err = tokenUser(&v.tables, c.Token, time.Now())
	case c.User != "":
		u, err = k.passwords.user(ctx, &v.tables, c.User, c.Password)
	case k.policy.IgnoreCommonNames:
		err = ErrNoCredentials
	default:
		if u, err = v.tables.User(c.CommonName); err != nil {
			err = kv.Because(kv.ErrPermissionDenied,
				"the client certificate is for %q, and there is no such user", c.CommonName)
		}
	}
	return caller{User: u}, err
}

// narrows reports whether somebody may do less after a change than before.
func narrows(before, after *Tables) bool {
	if !after.Enabled || !before.Enabled {
		return after.Enabled
	}
	for i := range before.Users {
		u := &before.Users[i]
		now, err := after.User(u.Name)
		if err != nil || !bytes.Equal(now.PasswordHash, u.PasswordHash) ||
			!rightsOf(after, &now).include(rightsOf(before, u)) {
			return true
		}
	}
	return false
}
