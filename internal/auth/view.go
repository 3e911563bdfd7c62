package auth

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// view is an immutable snapshot of the users and roles.
type view struct {
	tables  Tables
	version uint64
	rights  map[string]*rights
	routes  *routes
	// confirmed is the start of the last fetch that found this version current, and fetch
	// is its number. since is the end of the first such fetch. All are zero for a view
	// from local storage or from a peer.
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
	v.routes = newRoutes(&t)
	for i := range t.Users {
		r := rightsOf(&t, &t.Users[i])
		r.routes, v.rights[t.Users[i].Name] = v.routes, r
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
	c := sessionOf(ctx).credentials()
	var u User
	var err error
	switch {
	case c == Credentials{Tenant: c.Tenant}:
		err = ErrNoCredentials
	case c.Token != "" && k.policy.JWT != nil:
		return k.policy.JWT.caller(&v.tables, c.Token)
	case c.Token != "":
		u, err = k.useToken(&v.tables, sessionOf(ctx))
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

// narrows reports whether a change revokes anyone's access, or sends calls to another shard.
func narrows(before, after *Tables) bool {
	if !after.Enabled || !before.Enabled {
		return after.Enabled
	}
	for i := range before.Users {
		u := &before.Users[i]
		now, err := after.User(u.Name)
		if err != nil || !bytes.Equal(now.PasswordHash, u.PasswordHash) || now.Tenant != u.Tenant ||
			!rightsOf(after, &now).include(rightsOf(before, u)) {
			return true
		}
	}
	return reroutes(before, after)
}

// reroutes reports whether a tenant has lost its shard, or a handover has begun. The end of one
// does not count: a node reads the tables again for each call that waits for it.
func reroutes(before, after *Tables) bool {
	_, begun := after.unsettled(before)
	return len(begun.handovers) > 0 || slices.ContainsFunc(before.Tenants, func(old Tenant) bool {
		now := after.named(old.Name)
		return !old.inHandover() && (now == nil || now.Shard != old.Shard)
	})
}
