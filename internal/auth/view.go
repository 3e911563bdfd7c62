package auth

import (
	"bytes"
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Credentials identify a caller. If there are several, the first field that is set wins.
type Credentials struct {
	// Token is what SignIn returned.
	Token string
	// User and Password come from HTTP's basic authentication.
	User, Password string
	// CommonName is the name in a verified client certificate.
	CommonName string
}

type credentialsKey struct{}

// NewContext returns a context for the requests of a caller.
func NewContext(ctx context.Context, c Credentials) context.Context {
	return context.WithValue(ctx, credentialsKey{}, &c)
}

// view is an immutable snapshot of the users and roles.
type view struct {
	tables  Tables
	version uint64
	rights  map[string]*rights
	// confirmed is the start of the last fetch that found this version current, and fetch
	// is its number. since is the start of the first such fetch. All are zero for a view
	// loaded from local storage.
	confirmed, since time.Time
	fetch            uint64
}

// isFresh reports whether v may be used to authorize requests. A view with authentication
// disabled does not expire.
func (v *view) isFresh() bool {
	return v != nil && !v.confirmed.IsZero() &&
		(!v.tables.Enabled || time.Since(v.confirmed) < ViewTTL)
}

func newView(r kv.Record) (*view, error) {
	t, err := ParseTables(r)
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
	// outdated is true if the token was issued at another auth revision.
	outdated bool
}

// caller authenticates the credentials in ctx.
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

// narrows reports whether a change revokes anyone's access.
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
