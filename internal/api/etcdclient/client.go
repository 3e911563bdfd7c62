// Package etcdclient is the client of a cluster that is followed or imported: an etcd from 3.4 on,
// or a Miruvor.
//
// It owns the connections, the tokens, and the translation between etcd's messages and package kv.
// It does not use etcd's own client, which hides three things that a follower must know: which
// member answers, whether a failed write was sent, and how much of a watch is buffered.
//
// Invariants:
//
//  1. All calls go to one member until that fails.
//  2. A write whose error is not kv.ErrUncertain had no effect.
package etcdclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/meter"
)

// Options configure a Client.
type Options struct {
	// Endpoints are http://host:port or https://host:port. TLS is for the latter, and may be nil.
	Endpoints []string
	TLS       *tls.Config
	// User and Password are used once the cluster asks for a user.
	User, Password string
	// Tenant is the one that root chooses in a Miruvor, if it is not empty.
	Tenant string
	// Temp is the directory for snapshots.
	Temp string
}

// Client implements follow.Source.
type Client struct {
	options Options
	members []*member
	// failures counts the members that have failed, and so selects the current one.
	failures atomic.Uint64
}

var _ follow.Source = (*Client)(nil)

type member struct {
	endpoint string
	conn     *grpc.ClientConn
	token    atomic.Pointer[string]
	// signingIn has an element while somebody asks for a token.
	signingIn chan struct{}
}

// New returns a client that connects when it is used. The caller closes it.
func New(o Options) (*Client, error) {
	c := &Client{options: o}
	for _, endpoint := range o.Endpoints {
		security := insecure.NewCredentials()
		scheme, address, _ := strings.Cut(endpoint, "://")
		if scheme == "https" {
			security = credentials.NewTLS(o.TLS)
		}
		conn, err := grpc.NewClient("passthrough:///"+address,
			grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
			grpc.WithUnaryInterceptor(markUnsent),
			grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
			grpc.WithKeepaliveParams(keepalive.ClientParameters{
				Time: 10 * time.Second, Timeout: 5 * time.Second,
			}),
			grpc.WithConnectParams(grpc.ConnectParams{
				MinConnectTimeout: quickRead.timeout, Backoff: backoff.Config{
					BaseDelay: 100 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second,
				},
			}))
		if err != nil {
			c.Close()
			return nil, fmt.Errorf("source %s: %w", endpoint, err)
		}
		c.members = append(c.members,
			&member{endpoint: endpoint, conn: conn, signingIn: make(chan struct{}, 1)})
	}
	return c, nil
}

// Close ends all calls.
func (c *Client) Close() {
	for _, m := range c.members {
		_ = m.conn.Close() // it fails only if it is closed
	}
}

// unsent is the error of a request that has not left this process.
type unsent struct{ error }

func (e unsent) Unwrap() error { return e.error }

func markUnsent(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	var to peer.Peer
	err := invoke(ctx, method, req, reply, conn, append(options, grpc.Peer(&to))...)
	if err != nil && to.Addr == nil {
		return unsent{err}
	}
	return err
}

// policy says how long one member may take for a call, and whether the call may be repeated.
type policy struct {
	timeout time.Duration
	once    bool
}

var (
	quickRead = policy{timeout: 2 * time.Second}
	longRead  = policy{timeout: time.Minute}
	download  = policy{timeout: 24 * time.Hour} // keep-alives find a dead connection
	write     = policy{timeout: kv.DeleteTimeout, once: true}
)

// call runs f on the current member, and on the next ones while they are unavailable.
func call[T any](
	ctx context.Context, c *Client, p policy, f func(context.Context, *grpc.ClientConn) (T, error),
) (result T, err error) {
	defer func(began time.Time) {
		var timing stopwatch.Timing
		timing.Add(stopwatch.Wait{Stage: wire.StageNetwork}, time.Since(began))
		meter.From(ctx).AddTiming(&timing)
	}(time.Now())
	for range c.members {
		failures := c.failures.Load()
		m := c.members[failures%uint64(len(c.members))]
		attempt := func() (T, error) {
			ctx, cancel := context.WithTimeout(m.authorize(ctx, c.options.Tenant), p.timeout)
			defer cancel()
			return f(ctx, m.conn)
		}
		token := m.token.Load()
		if result, err = attempt(); c.options.User != "" && needsSignIn(err, token != nil) {
			if err = m.signIn(ctx, &c.options, token); err == nil {
				result, err = attempt()
			}
		}
		err = translate(m.endpoint, err, p.once)
		unavailable := errors.Is(err, kv.ErrNoLeader)
		if ctx.Err() != nil || !unavailable && !errors.Is(err, kv.ErrUncertain) {
			break
		}
		if c.failures.CompareAndSwap(failures, failures+1); !unavailable {
			break
		}
	}
	return result, err
}

// authorize adds the token to ctx, and asks a member without a leader to refuse the call.
func (m *member) authorize(ctx context.Context, tenant string) context.Context {
	md := metadata.Pairs(rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader)
	if token := m.token.Load(); token != nil {
		md.Set(rpctypes.TokenFieldNameGRPC, *token)
	}
	if tenant != "" {
		md.Set(kvjson.TenantHeader, tenant)
	}
	return metadata.NewOutgoingContext(ctx, md)
}

// signInTimeout allows for a slow password hash.
const signInTimeout = 10 * time.Second

// signIn replaces a token that was refused, unless another call has done so.
func (m *member) signIn(ctx context.Context, o *Options, refused *string) error {
	ctx, cancel := context.WithTimeout(ctx, signInTimeout)
	defer cancel()
	select {
	case m.signingIn <- struct{}{}:
		defer func() { <-m.signingIn }()
	case <-ctx.Done():
		return unsent{ctx.Err()}
	}
	if m.token.Load() != refused {
		return nil
	}
	resp, err := pb.NewAuthClient(m.conn).Authenticate(ctx,
		&pb.AuthenticateRequest{Name: o.User, Password: o.Password})
	switch {
	case err == nil:
		m.token.Store(&resp.Token)
	case is(err, rpctypes.ErrGRPCAuthNotEnabled):
		m.token.Store(nil)
	default:
		return unsent{err}
	}
	return nil
}
