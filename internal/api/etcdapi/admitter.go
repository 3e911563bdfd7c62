package etcdapi

import (
	"context"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// leaderlessMax is how many election timeouts may pass without a leader before streams
// that require one are ended.
const leaderlessMax = 3

// admitter admits or refuses each call when its header has arrived. It also ends
// streams: when the server drains, or when there is no leader and their clients require
// one.
type admitter struct {
	maint    kv.Maintainer
	limiters *limiters
	// users may be nil.
	users    *auth.Keeper
	draining context.Context
	timers   *timing.Timers

	mu sync.Mutex
	// open are the open streams. While any of them requires a leader, timer calls
	// checkLeader.
	open  map[*openStream]bool
	timer *time.Timer
}

// openStream is a stream that the admitter can end.
type openStream struct {
	end context.CancelCauseFunc
	// needsLeader is the tenant that must have a leader, nil unless the client set the hasleader
	// metadata. leaderless counts consecutive checks without one.
	needsLeader kv.Maintainer
	leaderless  int
	// endless is true if the stream would outlast a drain unless it is ended.
	endless bool
}

func newAdmitter(
	maint kv.Maintainer, limiters *limiters, draining context.Context, timers *timing.Timers,
) *admitter {
	g := &admitter{
		maint: maint, limiters: limiters, draining: draining, timers: timers,
		open: map[*openStream]bool{},
	}
	context.AfterFunc(draining, func() { g.endEndless(rpctypes.ErrGRPCStopped) })
	return g
}

var _ grpcserver.Admitter = (*admitter)(nil)

// Admit implements grpcserver.Admitter.
func (g *admitter) Admit(
	ctx context.Context, method string, md metadata.MD,
) (grpcserver.Slot, error) {
	if err := g.check(method, md); err != nil {
		return nil, err
	}
	if asked := md[tenantKey]; len(asked) > 0 && !actsInTenant(method) {
		if err := auth.RefuseTenant("this call", strings.Join(asked, ",")); err != nil {
			return nil, toEtcdError(err)
		}
	}
	var account *admission.Account
	if g.users != nil && !g.users.Open() {
		account = g.users.KnownAccount(ctx, credentialsOf(ctx))
	}
	if err := admission.ConnOf(ctx).Claim(account); err != nil {
		return nil, grpcserver.ConnRefusedError("etcdserver: " + err.Error())
	}
	return g.limiters.admit(ctx, method, account)
}

// check checks the metadata of a call: the client's version, and whether it requires a
// leader.
func (g *admitter) check(method string, md metadata.MD) error {
	version := md[rpctypes.MetadataClientAPIVersionKey]
	if len(version) > 0 && !utf8.ValidString(version[0]) {
		return rpctypes.ErrGRPCInvalidClientAPIVersion
	}
	if outlastsSystemShard[method] && g.users.HasTenants() {
		return nil // checkTenant follows
	}
	if requiresLeader(md[rpctypes.MetadataRequireLeaderKey]) && g.lacksLeader(g.maint) {
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}

// checkTenant refuses a call that requires a leader, if its caller's tenant has none.
func (g *admitter) checkTenant(ctx context.Context, name string) error {
	if !g.users.HasTenants() {
		return nil
	}
	if tenant := g.needsLeader(ctx, name); tenant != nil && g.lacksLeader(tenant) {
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}

// outlastsSystemShard has the calls of a tenant that need no leader of the system shard. Renewals
// fail by themselves without the tenant's. etcd's client signs in before each stream of renewals,
// with that stream's metadata.
var outlastsSystemShard = map[string]bool{
	pb.Lease_LeaseKeepAlive_FullMethodName: true, pb.Auth_Authenticate_FullMethodName: true,
}

// needsLeader returns the caller's tenant if the call requires a leader, and else nil.
func (g *admitter) needsLeader(ctx context.Context, name string) kv.Maintainer {
	if !requiresLeader(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)) {
		return nil
	}
	home, isInTenant := g.users.Home(ctx)
	switch {
	case "/"+name == pb.Auth_Authenticate_FullMethodName: // it has no caller yet
		return nil
	case !isInTenant:
		return g.maint
	case outlastsSystemShard["/"+name]:
		return nil
	}
	return home
}

// lacksLeader reports whether the leader has been missing for longer than a leadership
// transfer takes. Transfers are frequent while replicas move, and Kubernetes relists all
// keys if a watch is refused.
func (g *admitter) lacksLeader(tenant kv.Maintainer) bool {
	st := tenant.Standing()
	return st.Leader == 0 && time.Since(st.LeaderLostAt) >= g.electionTime()
}

// requiresLeader reports whether the values of the metadata hasleader require one.
func requiresLeader(values []string) bool {
	return len(values) > 0 && values[0] == rpctypes.MetadataHasLeader
}

// trackStream returns the context for a stream. It is cancelled on drain if the stream is
// endless, and after too long without a leader if the client requires one. The caller
// must call release.
func (g *admitter) trackStream(
	ctx context.Context, name string,
) (_ context.Context, release func()) {
	ctx, end := context.WithCancelCause(ctx)
	s := &openStream{end: end, endless: !finiteStreams[name], needsLeader: g.needsLeader(ctx, name)}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.open[s] = true
	if s.endless && g.draining.Err() != nil {
		end(rpctypes.ErrGRPCStopped)
	}
	if s.needsLeader != nil && g.timer == nil {
		g.timer = time.AfterFunc(g.electionTime(), g.checkLeader)
	}
	return ctx, func() {
		end(nil)
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.open, s)
	}
}

func (g *admitter) endEndless(reason error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for s := range g.open {
		if s.endless {
			s.end(reason)
		}
	}
}

// checkLeader ends the streams that require a leader, if there was none for too long.
// It runs again as long as there are such streams.
func (g *admitter) checkLeader() {
	g.mu.Lock()
	defer g.mu.Unlock()
	anyRequires := false
	for s := range g.open {
		if s.needsLeader == nil {
			continue
		}
		anyRequires = true
		if s.leaderless++; s.needsLeader.Standing().Leader != 0 {
			s.leaderless = 0
		}
		if s.leaderless >= leaderlessMax {
			s.end(rpctypes.ErrGRPCNoLeader)
		}
	}
	if !anyRequires {
		g.timer = nil
		return
	}
	g.timer.Reset(g.electionTime())
}

// electionTime is about how long an election takes.
func (g *admitter) electionTime() time.Duration { return max(time.Second, g.timers.Election()) }
