package auth

import (
	"bytes"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// view is an immutable snapshot of the users, roles and tenants.
type view struct {
	record  Tables
	version uint64
	// data is the record as it is stored, and parsed is when this node has read it.
	data   []byte
	parsed time.Time
	// wholeBytes is the length of data without amendments, 0 if the record can't be amended.
	wholeBytes int
	// namesTenants is set if a user in data may have a tenant.
	namesTenants bool
	// floor is the newest version that this node has read from the system shard. It is below
	// version in a view from a peer or from the node's note, which may be from before a recovery.
	floor uint64
	// tables is record, joined with the catalog of shards.
	tables  Tables
	shards  *placement.Map
	catalog *tenancy.Catalog
	// rights returns those of a user, always at the same address, or nil if there is no such user.
	rights func(user string) *rights
	demand func() *tenancy.Demand
	// confirmed is the start of the last fetch that found this version current, and fetch
	// is its number. since is the end of the first such fetch. All are zero for a view
	// from local storage, and all but since for one from a peer.
	confirmed, since time.Time
	fetch            uint64
}

// isFresh reports whether v may be used to authorize requests. A view with authentication
// disabled does not expire.
func (v *view) isFresh() bool {
	return v != nil && !v.confirmed.IsZero() &&
		(!v.tables.Enabled || time.Since(v.confirmed) < ViewTTL)
}

// isCopy reports whether v, which may be nil, has not come from the system shard.
func (v *view) isCopy() bool { return v != nil && v.floor < v.version }

// sameAs reports whether two views, of which o may be nil, decide alike.
func (v *view) sameAs(o *view) bool { return o != nil && v.catalog == o.catalog }

// mapVersion returns that of the catalog. v may be nil.
func (v *view) mapVersion() uint64 {
	if v == nil {
		return 1
	}
	return v.catalog.Version
}

func (k *Keeper) newView(r kv.Record) (*view, error) {
	t, err := ParseTables(r)
	if err != nil {
		return nil, err
	}
	v := &view{
		record: t, version: r.Version, data: slices.Clip(r.Data), parsed: time.Now(),
		floor: r.Version, namesTenants: namesTenants(r.Data),
	}
	if isOrdered(t.Users, userName) && isOrdered(t.Roles, roleName) {
		v.wholeBytes = wholeBytes(r.Data)
	}
	return k.join(v, k.shardMap()), nil
}

// nextView is newView for the answer to a fetch that began with the view before. Other fetches may
// have brought a part of its tail to last, the node's view. The data of that grows in place, so the
// caller holds k.installing.
func (k *Keeper) nextView(r kv.Record, before, last *view) (*view, error) {
	if !r.IsTail {
		return k.newView(r)
	}
	var tail []byte
	had, ok := bytes.CutPrefix(last.data, before.data)
	if ok {
		tail, ok = bytes.CutPrefix(r.Data, had)
	}
	if !ok {
		return k.newView(kv.Record{Version: r.Version, Data: slices.Concat(before.data, r.Data)})
	}
	t, err := last.record.amended(tail)
	if err != nil {
		return nil, err
	}
	return k.join(&view{
		record: t, version: r.Version, data: append(last.data, tail...), parsed: time.Now(),
		floor: r.Version, namesTenants: last.namesTenants || namesTenants(tail),
		wholeBytes: last.wholeBytes,
	}, k.shardMap()), nil
}

// namesTenants reports whether a user in a record, or in a tail, has a tenant.
func namesTenants(data []byte) bool { return bytes.Contains(data, []byte(`"tenant":`)) }

// join completes a view that is not published yet, and returns it.
func (k *Keeper) join(v *view, m *placement.Map) *view {
	v.shards, v.catalog = m, tenancy.NewCatalog(m, v.record.Tenants)
	v.tables, v.rights = v.record.joined(v.catalog), v.rightsOnDemand()
	v.demand = sync.OnceValue(func() *tenancy.Demand { return v.newDemand(k.policy.PrefixTenants) })
	return v
}

// rightsOnDemand returns view.rights. Most views end before most users have made a call.
func (v *view) rightsOnDemand() func(string) *rights {
	var collected sync.Map
	return func(user string) *rights {
		r, ok := collected.Load(user)
		if !ok {
			i, found := v.tables.findUser(user)
			if !found {
				return nil
			}
			u := &v.tables.Users[i]
			r, _ = collected.LoadOrStore(u.Name, v.newRights(u))
		}
		return r.(*rights)
	}
}

func (v *view) newRights(u *User) *rights {
	r := rightsOf(&v.tables, u)
	r.view, r.paused = v, r.enclosing(v.catalog).Paused
	r.held = slices.Contains(v.record.Held, u.Name)
	return r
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
	case c == Credentials{Tenant: c.Tenant, Behalf: c.Behalf}:
		err = ErrNoCredentials
	case k.isSignedOut(&v.tables, c.Token):
		err = ErrToken
	case c.Token != "" && k.policy.JWT != nil:
		return k.policy.JWT.caller(&v.tables, c.Token, sched.Now(k.records))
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

// narrowing reports whether a change revokes anyone's access, or sends calls to another shard. It
// also returns the tenants of such users.
func narrowing(before, after *Tables) (narrows bool, tenants []kv.ShardID) {
	if !after.Enabled || !before.Enabled {
		return after.Enabled, nil
	}
	for _, i := range before.affectedUsers(after) {
		u := &before.Users[i]
		now, err := after.User(u.Name)
		if err == nil && bytes.Equal(now.PasswordHash, u.PasswordHash) && now.Tenant == u.Tenant &&
			rightsOf(after, &now).include(rightsOf(before, u)) {
			continue
		}
		narrows = true
		if t, err := after.Tenant(u.Tenant); err == nil && !slices.Contains(tenants, t.Shard) {
			tenants = append(tenants, t.Shard)
		}
	}
	return narrows, tenants
}
