package etcdclient

import (
	"context"
	"fmt"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// connection is gRPC's connection to an endpoint. It reconnects by itself, and each socket may lead
// to another cluster. So it numbers them, and sends a call only on the socket of its channel.
type connection struct {
	*grpc.ClientConn
	sockets atomic.Uint64
	options *Options
}

// newConnection does not block. The caller closes the connection.
func newConnection(endpoint string, o *Options) (_ *connection, err error) {
	c, security := &connection{options: o}, insecure.NewCredentials()
	scheme, address, _ := strings.Cut(endpoint, "://")
	if scheme == "https" {
		security = latestTLS{credentials.NewTLS(o.TLS), o}
	}
	c.ClientConn, err = grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
		grpc.WithContextDialer(c.dial), grpc.WithPerRPCCredentials(c),
		grpc.WithUnaryInterceptor(intercept),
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
		return nil, fmt.Errorf("source %s: %w", endpoint, err)
	}
	return c, nil
}

func (c *connection) close() { _ = c.Close() } // it fails only if it is closed

func (c *connection) dial(ctx context.Context, address string) (net.Conn, error) {
	c.sockets.Add(1)
	return c.options.dial(ctx, "tcp", address)
}

// dial opens a socket to the source.
func (o *Options) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if o.Dial != nil {
		return o.Dial(ctx, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// socket returns the number of the open socket, or 0.
func (c *connection) socket() uint64 {
	if c.GetState() != connectivity.Ready {
		return 0
	}
	return c.sockets.Load()
}

// GetRequestMetadata implements credentials.PerRPCCredentials. It is the only hook between gRPC's
// choice of a socket and its sending of a call.
func (c *connection) GetRequestMetadata(
	ctx context.Context, _ ...string,
) (none map[string]string, err error) {
	ch, socket := channelOf(ctx), c.sockets.Load()
	if ch.socket.CompareAndSwap(0, socket); ch.socket.Load() != socket {
		err = status.Error(codes.Unavailable, "the connection was lost")
	}
	return none, err
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (*connection) RequireTransportSecurity() bool { return false }

// unsent is the error of a request that has not left this process.
type unsent struct{ error }

func (e unsent) Unwrap() error { return e.error }

// intercept marks the errors of requests that were not sent, and checks who has answered.
func intercept(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	var to peer.Peer
	ch := channelOf(ctx)
	before := ch.highest.Get()
	switch err := invoke(ctx, method, req, reply, conn, append(options, grpc.Peer(&to))...); {
	case err != nil && to.Addr == nil:
		return unsent{err}
	case err != nil || tenantOf(ctx) != "":
		return err
	}
	return ch.checkAnswer(req, reply, before)
}
