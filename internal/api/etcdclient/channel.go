package etcdclient

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/sched"
)

// member is what a client keeps of an endpoint across connections.
type member struct {
	endpoint string
	options  *Options
	token    atomic.Pointer[string]
	// unanswered is the token of a call that has timed out. etcd's tokens name an index of its log,
	// and a restored etcd holds each call until it has reached that index again.
	unanswered atomic.Pointer[string]
	// signedInAs is nil until the member has given a token.
	signedInAs atomic.Pointer[login]
	// signingIn has an element while somebody asks for a token. It guards the fields below.
	signingIn chan struct{}
	// refusal answers for the member until retryAt, since each password costs it a hash.
	refusal error
	retryAt time.Time
	backoff sched.Backoff
}

// channel is a member on one socket. Its probe does not change once a survey has published it.
type channel struct {
	*member
	probe
	conn *connection
	// socket is set by the first call.
	socket atomic.Uint64
	// highest is the highest revision that was read. switched means that another cluster or history
	// has answered since the probe, as it can behind a proxy.
	highest  kv.Highest
	switched atomic.Bool
	// users is the last answer of an etcd.
	users atomic.Pointer[usersAnswer]
}

type channelKey struct{}

// channelOf returns the channel that has authorized a context.
func channelOf(ctx context.Context) *channel { return ctx.Value(channelKey{}).(*channel) }

// hasChanged reports whether the probe is outdated.
func (ch *channel) hasChanged() bool {
	return ch.switched.Load() || ch.socket.Load() != ch.conn.socket()
}

// try runs f once, and again if it has to sign in.
func try[T any](
	ctx context.Context, ch *channel, p policy,
	f func(context.Context, *grpc.ClientConn) (T, error),
) (result T, err error) {
	attempt := func() (T, error) {
		ctx, cancel := context.WithTimeout(ch.authorize(ctx), p.timeout)
		defer cancel()
		return f(ctx, ch.conn.ClientConn)
	}
	if err := ch.replaceUnanswered(ctx); err != nil {
		return result, translate(ch.endpoint, err, p.once)
	}
	token, began := ch.token.Load(), time.Now()
	if result, err = attempt(); ch.options.User != "" && needsSignIn(err, token != nil) {
		if err = ch.signIn(ctx, token); err == nil {
			result, err = attempt()
		}
	}
	if err != nil && time.Since(began) >= p.timeout {
		ch.unanswered.Store(token)
	}
	return result, translate(ch.endpoint, err, p.once)
}

// replaceUnanswered tries once to replace such a token. The member may as well be down.
func (ch *channel) replaceUnanswered(ctx context.Context) error {
	token := ch.unanswered.Swap(nil)
	if token == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, quickRead.timeout)
	defer cancel()
	return ch.signIn(ctx, token)
}

// authorize adds the channel and its token to ctx, and asks a member without a leader to refuse
// the call.
func (ch *channel) authorize(ctx context.Context) context.Context {
	md := metadata.Pairs(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	if token := ch.token.Load(); token != nil {
		md.Set(rpctypes.TokenFieldNameGRPC, *token)
	}
	if tenant := cmp.Or(tenantOf(ctx), ch.options.Tenant); tenant != "" {
		md.Set(kvjson.TenantHeader, tenant)
	} else if ch.options.Standby {
		md.Set(follow.StandbyKey, "true")
		if user := auth.Behalf(ctx); user != "" {
			md.Set(follow.BehalfKey, user)
		}
	}
	return metadata.NewOutgoingContext(context.WithValue(ctx, channelKey{}, ch), md)
}

// signInTimeout allows for a slow password hash. It is also the longest pause after a refusal.
const signInTimeout = 10 * time.Second

// signIn replaces a token that was refused, unless another call has done so.
func (ch *channel) signIn(ctx context.Context, refused *string) error {
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, channelKey{}, ch), signInTimeout)
	defer cancel()
	select {
	case ch.signingIn <- struct{}{}:
		defer func() { <-ch.signingIn }()
	case <-ctx.Done():
		return unsent{ctx.Err()}
	}
	if ch.token.Load() != refused {
		return nil
	}
	if time.Now().Before(ch.retryAt) {
		return ch.refusal
	}
	now, err := ch.options.latest()
	if err != nil {
		return unsent{err}
	}
	resp, err := pb.NewAuthClient(ch.conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: now.User, Password: now.Password})
	switch {
	case err == nil:
		ch.token.Store(&resp.Token)
		ch.signedInAs.Store(new(now.login()))
	case is(err, rpctypes.ErrGRPCAuthNotEnabled):
		ch.token.Store(nil)
		ch.signedInAs.Store(nil)
	case is(err, rpctypes.ErrGRPCAuthFailed):
		ch.refusal, ch.retryAt = unsent{err}, time.Now().Add(ch.backoff.Next(signInTimeout))
		return ch.refusal
	default:
		return unsent{err}
	}
	ch.backoff.Reset()
	return nil
}

var errSwitched = errors.New("another cluster, or a restored one, answers there now")

// checkAnswer checks the header of a reply. before is the highest revision from before the request.
func (ch *channel) checkAnswer(req, reply any, before kv.Revision) error {
	switch resp := reply.(type) {
	case *pb.RangeResponse:
		rev := revisionOf(resp.Header)
		if ch.highest.Raise(rev); 0 < rev && rev < before && req.(*pb.RangeRequest).Revision == 0 {
			ch.switched.Store(true)
		}
		return ch.checkCluster(resp.Header)
	case *pb.TxnResponse, *pb.DeleteRangeResponse, *pb.LeaseGrantResponse, *pb.LeaseLeasesResponse:
		return ch.checkCluster(resp.(interface{ GetHeader() *pb.ResponseHeader }).GetHeader())
	}
	return nil
}

// checkCluster accepts a header without an ID, which grpc-proxy makes up.
func (ch *channel) checkCluster(h *pb.ResponseHeader) error {
	if id := kv.ClusterID(h.GetClusterId()); id != 0 && ch.Cluster != 0 && id != ch.Cluster {
		ch.switched.Store(true)
	}
	if ch.switched.Load() {
		return errSwitched
	}
	return nil
}
