package etcdapi

import (
	"context"
	"net"
	"time"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// ServerOptions configure NewServer. Zero fields get etcd's defaults.
type ServerOptions struct {
	// StreamsMax limits the open requests and streams of a connection; 0 is no limit.
	StreamsMax uint32
	// KeepaliveMinTime is the shortest time between two pings of a client. A client
	// that pings more often is disconnected.
	KeepaliveMinTime time.Duration
	// KeepaliveInterval is how long a client may be silent before it is pinged, and
	// KeepaliveTimeout how long it then has to answer.
	KeepaliveInterval, KeepaliveTimeout time.Duration
	// ConnContext, DialHTTP and Opened are passed on in grpcserver.Options.
	ConnContext func(context.Context, net.Conn) context.Context
	DialHTTP    func(client net.Conn) (net.Conn, error)
	Opened      <-chan struct{}
}

const (
	// messageOverheadBytes is a message's allowance on top of its keys and values.
	messageOverheadBytes = 512 << 10
)

// NewServer makes a server with all services. The caller has to call Serve and Stop.
func (a *API) NewServer(opts ServerOptions) *grpcserver.Server {
	admitter := newAdmitter(a.maint, a.limiters, a.draining, a.timers)
	admitter.users = a.users
	server := grpcserver.New(grpcserver.Options{
		Codec:           codec{traffic: &a.metrics.compat.traffic},
		MessageBytesMax: a.limits.RequestBytesMax + messageOverheadBytes,
		StreamsMax:      opts.StreamsMax,
		Keepalive: grpcserver.Keepalive{
			MinTime: opts.KeepaliveMinTime, Interval: opts.KeepaliveInterval,
			Timeout: opts.KeepaliveTimeout,
		},
		Admitter: admitter, HasStalled: a.limiters.ledger.HasStalled,
		HoldHeader: a.limiters.holdHeader, IsBusy: a.limiters.ledger.IsBusy,
		ConnContext: opts.ConnContext, DialHTTP: opts.DialHTTP, Opened: opts.Opened,
	})
	wrapped := middleware{
		Server: server, log: a.log, metrics: a.metrics, admitter: admitter, users: a.users,
		meter: a.meter,
	}
	a.Register(wrapped)
	registerReflection(reflected{wrapped})
	return server
}
