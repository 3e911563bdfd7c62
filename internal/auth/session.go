package auth

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/core/tenancy"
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

	// Tenant is the tenant that the caller asks for, if any. Only root has a choice.
	Tenant string
	// Behalf is the user of the default tenant whose request a standby passes on, if any.
	Behalf string
}

// session is one request or stream of a client.
type session struct {
	Credentials
	// bound is the tenant of its first call. No later call reaches another shard, so a list never
	// has pages of two.
	bound atomic.Pointer[Tenant]
	// boundBy is the version of the catalog that has chosen it.
	boundBy atomic.Uint64
	// cluster is the cluster ID of that tenant, 0 for the default tenant.
	cluster atomic.Uint64
	// inDefault serves a range of several tenants with the keys of the default one.
	inDefault atomic.Bool
	// mayJoin is the user that the request is for, if that can join a tenant: see Behalf.
	mayJoin atomic.Pointer[string]
	// parent is the session that this one was forked from, if any.
	parent *session
	// tokenAccepted is set in the root, once the token has been found valid.
	tokenAccepted atomic.Bool
}

// NewContext returns the context for one request or stream of a caller.
func NewContext(ctx context.Context, c Credentials) context.Context {
	return withSession(ctx, &session{Credentials: c})
}

func withSession(ctx context.Context, s *session) context.Context {
	e := kv.Enclose(ctx)
	e.Session = s
	return &e
}

// sessionOf returns nil if ctx has no credentials. The methods accept that.
func sessionOf(ctx context.Context) *session {
	s, _ := kv.EnvelopeOf(ctx).Session.(*session)
	return s
}

func (s *session) credentials() Credentials {
	if s == nil {
		return Credentials{}
	}
	return s.Credentials
}

// asked returns the tenant that a request has chosen, if any.
func (s *session) asked() string {
	if s != nil && s.inDefault.Load() {
		return DefaultTenant
	}
	return s.credentials().Tenant
}

// tenant returns nil before the first call.
func (s *session) tenant() *Tenant {
	if s == nil {
		return nil
	}
	return s.bound.Load()
}

// bind returns an error if an earlier call has gone to another shard. But a request follows its
// prefix into a new tenant, which has the same history and leases.
func (s *session) bind(t *Tenant, r *rights) error {
	if s == nil {
		return nil
	}
	if s.bound.CompareAndSwap(nil, t) {
		s.boundBy.Store(r.view.catalog.Version)
		return nil
	}
	switch first := s.bound.Load(); {
	case first.Shard == t.Shard:
		return nil
	case continues(first, t) && t.Since > s.boundBy.Load():
		s.bound.Store(t)
		return nil
	case first.Shard == r.home.Shard:
		return tenancy.Across(first, t)
	}
	return errTenantChanged
}

// continues reports whether keys that pass from one tenant to another keep their revisions.
func continues(from, to *Tenant) bool {
	return from == defaultTenant && len(to.Prefix) > 0 && to.Since != 0
}

// rebind forgets the tenant of a call that has had no effect. before is that of earlier calls.
func (s *session) rebind(before *Tenant) {
	if s != nil && before == nil {
		s.bound.Store(nil)
		s.cluster.Store(0)
	}
}

// BoundShard returns the tenant that the calls of a request have reached so far.
func BoundShard(ctx context.Context) kv.ShardID {
	if t := sessionOf(ctx).tenant(); t != nil {
		return t.Shard
	}
	return kv.DefaultTenant
}

// BoundName is the name of BoundShard, and empty for the default tenant.
func BoundName(ctx context.Context) string {
	if BoundShard(ctx) == kv.DefaultTenant {
		return ""
	}
	return sessionOf(ctx).tenant().Name
}

// StandingIn returns a node's standing with the cluster ID of the tenant that served a request.
func StandingIn(ctx context.Context, node kv.Standing) kv.Standing {
	if s := sessionOf(ctx); s != nil {
		node.Cluster = cmp.Or(kv.ClusterID(s.cluster.Load()), node.Cluster)
	}
	return node
}

// fork returns the context for another request of the same caller.
func fork(ctx context.Context) context.Context {
	s := sessionOf(ctx)
	return withSession(ctx, &session{Credentials: s.credentials(), parent: s})
}

// root returns the session that the client has begun.
func (s *session) root() *session {
	for s.parent != nil {
		s = s.parent
	}
	return s
}

// Fork returns a context whose calls do not bind the request to a tenant.
func Fork(ctx context.Context) context.Context { return fork(ctx) }

// AsNodeInTenant is AsNode for the revision in a header: also before the request's first call, it
// is in the caller's tenant. It returns false for a stranger, if there are tenants. k may be nil.
func (k *Keeper) AsNodeInTenant(ctx context.Context) (context.Context, bool) {
	if !k.HasTenants() || sessionOf(ctx).tenant() != nil {
		return AsNode(ctx), true
	}
	ctx = fork(ctx)
	err := k.checkIn(ctx, k.latest(), func(u *User, r *rights) error {
		_, err := r.enter(ctx, u, target{})
		return err
	})
	return AsNode(ctx), err == nil
}

// Home returns the caller's tenant, to ask it for its Standing. It returns false for the default
// tenant and for a stranger. k may be nil.
func (k *Keeper) Home(ctx context.Context) (kv.Maintainer, bool) {
	if !k.HasTenants() || k.host == nil {
		return nil, false
	}
	if ctx, _ = k.AsNodeInTenant(ctx); BoundShard(ctx) == kv.DefaultTenant {
		return nil, false
	}
	home, err := k.host.Tenant(ctx, BoundShard(ctx))
	return home, err == nil
}

// mayLeaveDefault reports whether a call may go to another tenant than the default one. A caller
// may name one that this node has yet to hear of. k may be nil.
func (k *Keeper) mayLeaveDefault(ctx context.Context) bool {
	return k.HasTenants() || k != nil && sessionOf(ctx).credentials().Tenant != ""
}

// ForWatch returns a context for Watch that is bound to the tenant of some keys. k may be nil.
func (k *Keeper) ForWatch(ctx context.Context, keys kv.Range) (context.Context, error) {
	if ctx = fork(ctx); !k.mayLeaveDefault(ctx) {
		sessionOf(ctx).bound.Store(defaultTenant)
		return ctx, nil
	}
	soon, cancel := context.WithTimeout(ctx, k.policy.Timers.Settings().RequestTimeout())
	defer cancel()
	soon, a := k.audit(soon, "Watch")
	a.keys("read", keys)
	if _, err := k.admitRead(soon, keys, false); err != nil {
		return ctx, a.end(err) // else Add writes the line
	}
	return ctx, nil
}
