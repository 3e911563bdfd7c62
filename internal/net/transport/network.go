package transport

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"syscall"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/net/portmux"
)

// network makes connections.
type network interface {
	listen(address string) (net.Listener, error)
	dial(ctx context.Context, address string) (net.Conn, error)
}

// Dialer connects to a peer address.
type Dialer func(ctx context.Context, address string) (net.Conn, error)

// tcp is the real network, with Unix sockets. Go sets TCP_NODELAY on every connection.
type tcp struct {
	reusePort bool
	source    netip.Addr
	dialer    Dialer
}

func (n tcp) listen(address string) (net.Listener, error) {
	l, err := netaddr.Split(address)[0].Listen(n.reusePort)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("peer address %s is taken by another process; "+
			"this is where other nodes reach this one (--peer): %w", address, err)
	}
	if err != nil {
		return nil, fmt.Errorf("peer address %s, where other nodes reach this one (--peer), "+
			"can't be used: %w", address, err)
	}
	return l, nil
}

func (n tcp) dial(ctx context.Context, address string) (net.Conn, error) {
	if n.dialer != nil {
		return n.dialer(ctx, address)
	}
	conn, err := netaddr.Dial(ctx, address, n.source)
	if err == nil {
		portmux.LimitUnsent(conn) // short messages can only overtake what is still in the queue
	}
	return conn, err
}

// listener is a bound part of Options.Listen.
type listener struct {
	net.Listener
	address string
}

// listenAll binds all of o.Listen, or nothing.
func (o *Options) listenAll() (bound []listener, err error) {
	if o.Listener != nil {
		return []listener{{o.Listener, o.Listen}}, nil
	}
	for address := range strings.SplitSeq(o.Listen, ",") {
		l, err := o.network.listen(address)
		if err != nil {
			return nil, errors.Join(err, closeAll(bound))
		}
		bound = append(bound, listener{l, address})
	}
	return bound, nil
}

func closeAll(listeners []listener) (err error) {
	for _, l := range listeners {
		err = errors.Join(err, l.Close())
	}
	return err
}

// mayBePlain reports whether a node with TLS also does without it at an address.
func (o *Options) mayBePlain(address string) bool {
	return o.TLS != nil &&
		(o.TLS.PlainAllowed || o.Plain != "" && netaddr.Overlap(o.Plain, address))
}

// serverName returns the host:port for which the certificate at a peer address must be valid. Any
// one proves the node, and retries try the others.
func serverName(address string) string {
	urls := netaddr.Split(address)
	return urls[rand.N(len(urls))].Addr
}
