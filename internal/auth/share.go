package auth

import (
	"context"
	"errors"
	"sync"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
)

// Sharer is a node that divides its capacity among callers.
type Sharer interface {
	Ledger() *admission.Ledger
}

// Ledger returns that of the Sharer, or else a new one.
func (p Policy) Ledger() *admission.Ledger {
	if p.Sharer == nil {
		return admission.NewLedger(admission.Config{})
	}
	return p.Sharer.Ledger()
}

// shareOf returns the share for which a user's calls count, and its name in messages.
func (t *Tables) shareOf(u *User) (name string, s kv.Share) {
	if tenant, err := t.Tenant(u.Tenant); err == nil {
		return admission.TenantName(tenant.Name), tenant.Share
	}
	return admission.UserName(u.Name), u.Share
}

// updateAccounts gives the node the shares in which a view differs from the one that it is about to
// replace.
func (k *Keeper) updateAccounts(v *view) {
	if k.policy.Sharer == nil {
		return
	}
	// Roles have no part in shares.
	before, after := &Tables{}, &Tables{Users: v.tables.Users, Tenants: v.tables.Tenants}
	if old := k.known.Load(); old != nil {
		before.Users, before.Tenants = old.tables.Users, old.tables.Tenants
	}
	shares := map[string]kv.Share{}
	for _, i := range after.affectedUsers(before) {
		name, share := after.shareOf(&after.Users[i])
		shares[name] = share
	}
	var gone []string
	for _, i := range before.affectedUsers(after) {
		u := &before.Users[i]
		name, _ := before.shareOf(u)
		_, hadTenant := before.findTenant(u.Tenant)
		_, hasTenant := after.findTenant(u.Tenant)
		if _, stays := shares[name]; stays || hadTenant && hasTenant && after.hasUsers(u.Tenant) {
			continue
		}
		gone = append(gone, name)
	}
	k.policy.Sharer.Ledger().Update(shares, gone, len(after.Tenants) > 0)
}

// accountCache maps valid Credentials to accounts, until the next poll replaces the view.
type accountCache struct {
	view     *view
	accounts sync.Map
}

// KnownAccount returns the account of a caller, by the users that this node has. It returns nil if
// the credentials are not valid, or authentication is disabled. It blocks only for a password.
func (k *Keeper) KnownAccount(ctx context.Context, c Credentials) *admission.Account {
	v := k.known.Load()
	if v == nil || !v.tables.Enabled || k.policy.Sharer == nil {
		return nil
	}
	c.Tenant, c.Behalf = "", "" // they are unchecked, and must not fill the cache
	cache := k.accounts.Load()
	if cache == nil || cache.view != v {
		cache = &accountCache{view: v}
		k.accounts.Store(cache)
	}
	if a, ok := cache.accounts.Load(c); ok {
		return a.(*admission.Account)
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout) // for a bcrypt slot
	defer cancel()
	u, err := k.caller(NewContext(ctx, c), v)
	if err != nil {
		return nil
	}
	name, _ := v.tables.shareOf(&u.User)
	a := k.policy.Sharer.Ledger().Of(name)
	cache.accounts.Store(c, a)
	return a
}

// Account is KnownAccount, but reads the users again before it gives up: the caller may be new.
func (k *Keeper) Account(ctx context.Context, c Credentials) *admission.Account {
	fetches, before := k.fetches.Load(), k.known.Load()
	a := k.KnownAccount(ctx, c)
	if a != nil || k.policy.Sharer == nil || c == (Credentials{}) || !before.isFresh() || k.Open() {
		return a
	}
	if v, err := k.fetch(ctx, fetches); err != nil || v.version == before.version {
		return nil
	}
	return k.KnownAccount(ctx, c)
}

// WithShare returns a change that makes c, and then sets a user's share. A share grants nothing,
// so the revision stays, and tokens stay valid.
func (k *Keeper) WithShare(c Change, user string, s kv.Share) Change {
	return func(t Tables) (Tables, error) {
		t, err := c(t)
		if err != nil && !errors.Is(err, errUnchanged) {
			return t, err
		}
		i, found := t.findUser(user)
		if !found {
			return t, noUser(user)
		}
		u := t.Users[i]
		if u.Share == s {
			return t, err
		}
		if u.Tenant != "" && s != (kv.Share{}) {
			return t, kv.Invalid("share: user %q has that of its tenant; see miruvor tenant set",
				user)
		}
		err = s.Check()
		u.Share = s
		t.Users = replaced(t.Users, i, u)
		return t, err
	}
}
