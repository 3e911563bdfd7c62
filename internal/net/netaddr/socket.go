package netaddr

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"net"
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
// retries gets past one that accepts connections and is of no use.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	urls := Split(address)
	errs := make([]error, len(urls))
	for tried, i := range rand.Perm(len(urls)) {
		var dialer net.Dialer
		if tried < len(urls)-1 {
			dialer.Timeout = fallbackTimeout
		}
		conn, err := dialer.DialContext(ctx, urls[i].Network(), urls[i].Addr)
		if err == nil {
			return conn, nil
		}
		errs[i] = err
	}
	return nil, errs[0]
}
