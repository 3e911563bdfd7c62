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
//  3. A call is sent only on a socket that a survey of all endpoints has found to lead to the
//     source.
package etcdclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/core/stopwatch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// Options configure a Client.
type Options struct {
	// Endpoints are http://host:port or https://host:port. TLS is for the latter, and may be nil.
	Endpoints []string
	TLS       *tls.Config
	// User and Password are used once the cluster asks for a user.
	User, Password string
	// Reread, unless nil, sets TLS, User and Password from their files. The client calls it on a
	// copy, for each connection and sign-in.
	Reread func(*Options) error
	// Tenant is the one that root chooses in a Miruvor, if it is not empty.
	Tenant string
	// Standby tells a Miruvor that the caller follows its tenants too.
	Standby bool
	// Temp is the directory for snapshots.
	Temp string
	// Guard says which cluster is the source. With nil it is the one on which the endpoints agree.
	Guard follow.Guard
	// Dial, unless nil, replaces TCP.
	Dial func(ctx context.Context, address string) (net.Conn, error)
}

// Client implements follow.Source.
type Client struct {
	options Options
	surveys *surveyor
	// tenant is set by Tenant. Such a client does not own the surveyor.
	tenant string
	// current is the index of the endpoint that is tried first.
	current atomic.Int64
	// early is isEarly for the member that has last listed the alarms.
	early atomic.Bool
}

var _ follow.Source = (*Client)(nil)

// New returns a client that connects when it is used. The caller closes it.
func New(o Options) (*Client, error) {
	c, first := &Client{options: o, surveys: new(surveyor)}, new(survey)
	v := c.surveys
	v.guard, v.last = cmp.Or[follow.Guard](o.Guard, follow.Unrecorded{}), first
	v.ctx, v.cancel = context.WithCancel(context.Background())
	first.strays = make([]string, len(o.Endpoints))
	v.judge.suspects = make([]bool, len(o.Endpoints))
	for _, endpoint := range o.Endpoints {
		conn, err := newConnection(endpoint, &c.options)
		if err != nil {
			c.Close()
			return nil, err
		}
		m := &member{endpoint: endpoint, options: &c.options, signingIn: make(chan struct{}, 1)}
		first.channels = append(first.channels,
			&channel{member: m, conn: conn, probe: probe{err: errNotConnected}})
	}
	return c, nil
}

// Close ends all calls.
func (c *Client) Close() {
	if c.tenant == "" {
		c.surveys.close()
	}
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
	source := c.surveys.guard.Identity().Source
	s := c.surveys.current(ctx, source)
	first, n := c.current.Load(), int64(len(s.channels))
	for step := range n {
		i := (first + step) % n
		if !s.accepts(int(i), source) {
			c.current.CompareAndSwap(i, (i+1)%n)
			continue
		}
		result, err = try(c.inTenant(ctx), s.channels[i], p, f)
		unavailable := errors.Is(err, kv.ErrNoLeader)
		if ctx.Err() != nil || !unavailable && !errors.Is(err, kv.ErrUncertain) {
			return result, err
		}
		c.surveys.start() // an endpoint that did not answer the last one may serve now
		if c.current.CompareAndSwap(i, (i+1)%n); !unavailable {
			break
		}
	}
	return result, cmp.Or(err, s.failure())
}
