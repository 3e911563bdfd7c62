package netaddr

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// Listen binds u. It replaces the Unix socket of a process that was killed. With reusePort, other
// sockets that have SO_REUSEPORT may be bound to the same port.
func (u URL) Listen(reusePort bool) (net.Listener, error) {
	if u.Unix && isLeftOver(u.Addr) {
		if err := os.Remove(u.Addr); err != nil {
			return nil, err
		}
	}
	var config net.ListenConfig
	if reusePort && !u.Unix {
		config.Control = setReusePort
	}
	return config.Listen(context.Background(), u.Network(), u.Addr)
}

// isLeftOver reports whether path is a socket without a listener, or an empty file that reserves
// the name.
func isLeftOver(path string) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode().Type() != fs.ModeSocket {
		return err == nil && info.Mode().IsRegular() && info.Size() == 0
	}
	conn, err := net.Dial("unix", path)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// fallbackTimeout is how long Dial waits for a URL while it has others to try.
const fallbackTimeout = 500 * time.Millisecond

// Dial connects to any URL of a peer address. It tries them in random order, so that a caller who
// retries gets past one that accepts connections and is of no use. Connections come from source
// if it is valid, of this machine and of the URL's IP version. Otherwise the system chooses.
func Dial(ctx context.Context, address string, source netip.Addr) (net.Conn, error) {
	urls := Split(address)
	errs := make([]error, len(urls))
	for tried, i := range rand.Perm(len(urls)) {
		var dialer net.Dialer
		if tried < len(urls)-1 {
			dialer.Timeout = fallbackTimeout
		}
		conn, err := urls[i].dial(ctx, dialer, source)
		if err == nil {
			return conn, nil
		}
		errs[i] = err
	}
	return nil, errs[0]
}

func (u URL) dial(ctx context.Context, dialer net.Dialer, source netip.Addr) (net.Conn, error) {
	if source.IsValid() && !u.Unix {
		bound := dialer
		bound.LocalAddr = net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0))
		conn, err := bound.DialContext(ctx, u.Network(), u.Addr)
		_, otherVersion := errors.AsType[*net.AddrError](err)
		if !otherVersion && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return conn, err
		}
	}
	return dialer.DialContext(ctx, u.Network(), u.Addr)
}

// Source returns the first IP address in a peer address that other machines can reach, if any.
func Source(address string) netip.Addr {
	for _, u := range Split(address) {
		at, err := netip.ParseAddrPort(u.Addr)
		if ip := at.Addr(); err == nil && !u.Unix && !ip.IsLoopback() && !ip.IsUnspecified() {
			return ip
		}
	}
	return netip.Addr{}
}
