// Package virtual runs tests of whole servers in virtual time, on a network in memory.
//
// Time passes only while all goroutines of a test wait. So an election, a poll or a timeout takes
// no real time, and a busy machine can't make a node miss one. Files are real.
//
// A goroutine that waits for a socket of the system, or for a mutex, keeps the time from passing.
// So every listener and client of such a test has to come from this package.
package virtual

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// Test runs a test in a bubble of testing/synctest, in parallel with other tests. The bubble's
// clock begins at today's date, since restores take their revisions from the date.
//
// With the build tag rocksdb, the test runs in real time, and Runs reports false.
func Test(t *testing.T, test func(*testing.T)) {
	t.Helper()
	// A bubble computes without a pause. On one thread it would starve the tests in real time.
	if needsRealTime || runtime.GOMAXPROCS(0) > 1 {
		t.Parallel()
	}
	if needsRealTime {
		test(t)
		return
	}
	today := time.Now()
	synctest.Test(t, func(t *testing.T) {
		Wait(time.Until(today))
		// Time stops when a test has returned, and some goroutines end only at a timeout.
		t.Cleanup(func() { Wait(time.Minute) })
		running.Store(t, true)
		test(t)
	})
}

// running has the tests that Test has begun.
var running sync.Map

// Runs reports whether t is the test of a bubble. It is for harnesses that also use real sockets.
func Runs(t testing.TB) bool {
	_, ok := running.Load(t)
	return ok
}

// Run is Test for a subtest. A bubble can't have subtests, so each gets a bubble of its own.
func Run(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { Test(t, test) })
}

// Clock is the clock for a node. The one of the system does not know of virtual time.
func Clock() wire.Instant { return wire.Instant(time.Now().UnixNano()) }

// Wait lets virtual time pass.
func Wait(d time.Duration) { <-time.After(d) }

var (
	// listeners has the open listeners of all tests, by their addresses.
	listeners sync.Map
	// addresses counts the addresses that were given out.
	addresses atomic.Uint32
)

// Address returns a host:port on loopback that no other test of this process gets.
func Address() string { return newAddress().String() }

func newAddress() *net.TCPAddr {
	const first, ports = 1024, 60_000
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: first + int(addresses.Add(1)%ports)}
}

// listener implements net.Listener.
type listener struct {
	address *net.TCPAddr
	// backlog has the connections that are not accepted yet. It is closed with the listener.
	backlog chan net.Conn
	mu      sync.Mutex
	closed  bool
}

// Listen opens a listener at an address that Address has returned. It panics if one is open there.
func Listen(address string) net.Listener {
	parsed, err := net.ResolveTCPAddr("tcp", address)
	l := &listener{address: parsed, backlog: make(chan net.Conn, 1024)}
	if _, isTaken := listeners.LoadOrStore(address, l); isTaken || err != nil {
		panic(fmt.Sprintf("can't listen on %s", address))
	}
	return l
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.backlog; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return net.ErrClosed
	}
	l.closed = true
	listeners.Delete(l.address.String())
	close(l.backlog)
	for c := range l.backlog {
		_ = c.Close() // it never fails
	}
	return nil
}

// offer adds a connection to the backlog, unless the listener is closed.
func (l *listener) offer(c net.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.backlog <- c
	}
	return !l.closed
}

// Link is the way between some clients and their servers. The zero value has no delay or loss.
type Link struct {
	// RoundTrip is in nanoseconds. A change affects the bytes that are written from then on.
	RoundTrip atomic.Int64
	// IsCut drops all bytes, without a word to either end.
	IsCut atomic.Bool
}

// Dial connects to a listener of Listen. If there is none, the connection is refused.
func (k *Link) Dial(_ context.Context, address string) (net.Conn, error) {
	if found, ok := listeners.Load(address); ok {
		l, requests, responses := found.(*listener), newPipe(k), newPipe(k)
		from := newAddress()
		if l.offer(&conn{in: requests, out: responses, local: l.address, remote: from}) {
			return &conn{in: responses, out: requests, local: from, remote: l.address}, nil
		}
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// Dial connects over a link with a round trip of 2 ms. So time passes for a client that calls
// without a pause, and its calls overlap the steps of the servers.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	return usualLink().Dial(ctx, address)
}

func usualLink() *Link {
	var link Link
	link.RoundTrip.Store(int64(2 * time.Millisecond))
	return &link
}

// Transport returns a transport of HTTP with the round trip of Dial.
func Transport(t *testing.T) *http.Transport { return usualLink().Transport(t) }

// Transport returns a transport of HTTP over the link. Its connections end with the test.
func (k *Link) Transport(t *testing.T) *http.Transport {
	transport := &http.Transport{
		DisableCompression: true,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return k.Dial(ctx, address)
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}

// Serve runs a server of HTTP until the test ends, and returns its address.
func Serve(t *testing.T, server *http.Server) string {
	l := Listen(Address())
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	t.Cleanup(func() {
		_ = server.Close()
		serving.Wait()
	})
	return l.Addr().String()
}
