// Package portmux lets gRPC and HTTP/1 share a port, with TLS or without.
//
// It owns its listeners, does the TLS handshake, and reads the first bytes of each
// connection. HTTP/2 begins with a preface that is not a valid HTTP/1 request (RFC 9113,
// 3.4), so at most 24 bytes decide, and usually the first one does:
//
//	              ┌ the preface ──→ Mux.HTTP2 → grpc.Server
//	listener → Mux┤
//	              └ all else ─────→ Mux.HTTP1 → http.Server
//
// The gRPC server passes requests that are not gRPC calls on to the other, by DialHTTP1.
//
// Invariants:
//
//  1. The bytes that the Mux reads are replayed: a server sees the whole stream.
//  2. A connection that does not send its first bytes in time is closed. If too many are
//     pending, each new one evicts the oldest, so a flood of silent connections can't
//     lock out real clients.
//  3. The number of connections is bounded. Further ones get an error in their own
//     protocol and are closed. A connection counts from its first bytes until the
//     server, or Close, closes it.
//  4. Close closes the connections that no server has accepted.
//
// It knows nothing of the two protocols but these first bytes.
package portmux

import (
	"cmp"
	"container/list"
	"errors"
	"math"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/miruvor/miruvor/internal/net/rawtcp"
)

// Limits for connections whose protocol is not known yet.
const (
	// firstBytesTimeout is how long a client may take to send the first bytes.
	firstBytesTimeout = 10 * time.Second
	// undecidedLowerMax and undecidedUpperMax are the bounds of Mux.undecidedMax.
	undecidedLowerMax, undecidedUpperMax = 8, 1024
)

// Mux shares its listeners between HTTP/1 and HTTP/2. Use New.
type Mux struct {
	// OnAcceptError, if not nil, receives Accept errors that Serve retries. It must be
	// set before Serve.
	OnAcceptError func(error)
	// TLS, if not nil, enables TLS on all listeners not marked Plain. It must be set
	// before Serve.
	TLS *TLS
	// OnClientError, if not nil, gets the errors of clients: ErrPlain, ErrTLS, and
	// HandshakeError. It must be set before Serve.
	OnClientError func(client net.Addr, err error)
	// MakeRoom, if not nil, gets each connection beyond the limit. It reports whether it has closed
	// another one, whose place that takes. OnEvict gets the pending connections that are closed for
	// new ones. Both must be set before Serve.
	MakeRoom func(net.Conn) bool
	OnEvict  func(net.Conn)

	listeners []net.Listener
	// http2 and http1 are the listeners of the two protocols.
	http2, http1 *protocolListener
	// running counts the goroutines that wait for first bytes.
	running  sync.WaitGroup
	connsMax int
	// undecidedMax limits the connections whose protocol is not known yet, beside those that
	// connsMax has room for. refusingMax limits concurrent refusals; beyond it, connections are
	// closed without an error message.
	undecidedMax, refusingMax int

	mu sync.Mutex
	// undecided has the connections whose protocol is not known yet, a net.Conn each,
	// the oldest first.
	undecided list.List
	// conns counts the open connections whose protocol is known, refusing those that
	// are being refused because there are too many. pipes is the part of conns from DialHTTP1.
	conns, refusing, pipes int
	closed                 bool
}

// New makes a Mux for at most connsMax connections; see ConnsMax. The Mux owns listener. It
// accepts nothing before Serve.
func New(listener net.Listener, connsMax int) *Mux {
	return &Mux{
		listeners: []net.Listener{listener},
		http2:     newProtocolListener(listener.Addr()),
		http1:     newProtocolListener(listener.Addr()),
		connsMax:  connsMax,

		// A flood of connections must leave file descriptors for storage.
		undecidedMax: min(max(connsMax/4, undecidedLowerMax), undecidedUpperMax),
		refusingMax:  min(max(connsMax/16, refusingLowerMax), refusingUpperMax),
	}
}

const (
	// connsLowerMax is the lowest result of ConnsMax.
	connsLowerMax = 8
	// connBytes is the memory allowed for a connection with TLS and a watch.
	connBytes = 64 << 10
	// storageFiles is how many file descriptors the smallest node needs apart from client
	// connections, storageFilesMax how many the largest does.
	storageFiles, storageFilesMax = 128, 24_000
	// refusingLowerMax and refusingUpperMax are the bounds of Mux.refusingMax.
	refusingLowerMax, refusingUpperMax = 4, 256
)

// ConnsMax returns a port's connection limit, given the limits on open files and on memory (0 means
// unlimited). Connections get half of each, and the files that storage can't use.
func ConnsMax(files int, memoryBytes int64) int {
	files = cmp.Or(files, math.MaxInt32)
	byFiles := max((files-storageFiles)/2, files-storageFilesMax)
	byMemory := cmp.Or(memoryBytes, math.MaxInt64) / 2 / connBytes
	return max(int(min(int64(byFiles), byMemory)), connsLowerMax)
}

// HTTP2 returns the listener for connections that begin with HTTP/2's preface. After it
// was closed, such connections are closed, and HTTP/1 still works.
func (m *Mux) HTTP2() net.Listener { return m.http2 }

// HTTP1 returns the listener for all other connections. After it was closed, these are
// closed, and HTTP/2 still works.
func (m *Mux) HTTP1() net.Listener { return m.http1 }

// Serve accepts connections until Close, and then returns net.ErrClosed, or until a
// listener fails permanently. It may be called once. When it returns, all listeners are
// closed and no goroutine is left.
func (m *Mux) Serve() error {
	defer m.running.Wait()
	failed := make(chan error, len(m.listeners))
	for _, listener := range m.listeners {
		m.running.Go(func() { failed <- m.accept(listener) })
	}
	err := <-failed
	_ = m.Close() // which ends the others
	return err
}

// accept accepts connections until the listener fails permanently.
func (m *Mux) accept(listener net.Listener) error {
	tlsOptions := m.tlsOf(listener)
	var pause time.Duration
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			pause = 0
			m.startDecision(conn, tlsOptions)
		case m.isClosed():
			return net.ErrClosed
		case errors.Is(err, net.ErrClosed): // by EndListening
			m.awaitClose()
			return err
		case isPermanent(err):
			return err
		default:
			if m.OnAcceptError != nil {
				m.OnAcceptError(err)
			}
			pause = min(max(2*pause, backoffFirst), backoffMax)
			time.Sleep(pause)
		}
	}
}

// Close stops listening. It closes all connections that no server has accepted, and
// leaves the others open. It does not wait for Serve.
func (m *Mux) Close() error {
	m.mu.Lock()
	wasClosed := m.closed
	m.closed = true
	var undecided []net.Conn
	for e := m.undecided.Front(); e != nil; e = e.Next() {
		undecided = append(undecided, e.Value.(net.Conn))
	}
	m.mu.Unlock()
	if wasClosed {
		return nil
	}
	err := errors.Join(m.http2.Close(), m.http1.Close())
	for _, listener := range m.listeners {
		err = errors.Join(err, closeOnce(listener))
	}
	for _, conn := range undecided {
		// It may have been closed already, after its timeout.
		_ = conn.Close()
	}
	return err
}

func (m *Mux) isClosed() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.closed
}

// startDecision starts a goroutine that detects conn's protocol and hands conn to the
// matching listener. tlsOptions is nil for plaintext.
func (m *Mux) startDecision(conn net.Conn, tlsOptions *TLS) {
	element := m.addUndecided(conn)
	if element == nil {
		_ = conn.Close()
		return
	}
	m.running.Go(func() {
		LimitUnsent(conn)
		to, whole, err := m.decide(rawtcp.Wrap(conn), tlsOptions)
		m.reportClientError(conn, err)
		switch m.finishDecision(element, whole, err) {
		case acceptConn:
			whole.onClose = m.connClosed
			to.deliver(whole)
		case refuseConn:
			refuse(whole, to == m.http2, err)
			m.refusalSent()
		default:
			_ = conn.Close()
		}
	})
}

func (m *Mux) reportClientError(conn net.Conn, err error) {
	_, isHandshake := errors.AsType[*HandshakeError](err)
	if m.OnClientError != nil && (isHandshake || isWrongProtocol(err)) {
		m.OnClientError(conn.RemoteAddr(), err)
	}
}

func isWrongProtocol(err error) bool { return errors.Is(err, ErrPlain) || errors.Is(err, ErrTLS) }

// addUndecided adds conn to the undecided connections. If there are too many, it closes
// the oldest. It returns nil after Close.
func (m *Mux) addUndecided(conn net.Conn) *list.Element {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	if m.undecided.Len() >= m.undecidedMax+max(m.connsMax-m.conns, 0) {
		oldest := m.undecided.Remove(m.undecided.Front()).(net.Conn)
		_ = oldest.Close() // which ends its goroutine
		if m.OnEvict != nil {
			m.OnEvict(oldest)
		}
	}
	return m.undecided.PushBack(conn)
}

// outcome says what to do with a connection whose protocol was read.
type outcome int

const (
	closeConn outcome = iota
	acceptConn
	refuseConn
)

// finishDecision removes a connection from the undecided ones. err is the error of
// decide.
func (m *Mux) finishDecision(element *list.Element, conn net.Conn, err error) outcome {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.undecided.Remove(element) // does nothing if addUndecided has removed it
	switch {
	case err != nil && !isWrongProtocol(err) || m.closed:
		return closeConn
	case err == nil && (m.conns < m.connsMax || m.MakeRoom != nil && m.MakeRoom(conn)):
		m.conns++
		return acceptConn
	case m.refusing < m.refusingMax:
		m.refusing++
		return refuseConn
	}
	return closeConn
}

// connClosed frees a closed connection's slot.
func (m *Mux) connClosed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conns--
}

func (m *Mux) refusalSent() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refusing--
}

// decide reads the first bytes of conn, after the TLS handshake if there is one. It
// returns the listener for the protocol, and a connection that replays those bytes. Both
// are also valid with ErrPlain and ErrTLS.
func (m *Mux) decide(conn net.Conn, tlsOptions *TLS) (*protocolListener, *muxConn, error) {
	if err := conn.SetDeadline(time.Now().Add(firstBytesTimeout)); err != nil {
		return nil, nil, err
	}
	opened, plain, err := conn, false, error(nil)
	if tlsOptions != nil {
		if opened, plain, err = tlsOptions.startTLS(conn); err != nil {
			return nil, nil, err
		}
	}
	head, isHTTP2, err := readHead(opened)
	if err != nil {
		return nil, nil, err
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return nil, nil, err
	}
	switch {
	case plain && !tlsOptions.PlainAllowed:
		err = ErrPlain
	case tlsOptions == nil && head[0] == handshakeRecord:
		err = ErrTLS
	}
	if isHTTP2 {
		return m.http2, &muxConn{Conn: opened, head: head}, err
	}
	return m.http1, &muxConn{Conn: opened, head: head}, err
}

// isPermanent reports whether an Accept error is permanent. The others, such as running
// out of file descriptors or memory, are temporary. On Linux, Accept also returns errors
// of the new connection, such as a network that is down.
func isPermanent(err error) bool {
	errno, isErrno := errors.AsType[syscall.Errno](err)
	return !isErrno || errno == syscall.EBADF || errno == syscall.EINVAL ||
		errno == syscall.ENOTSOCK || errno == syscall.EFAULT
}

// Bounds of the backoff after an Accept error.
const (
	backoffFirst = 5 * time.Millisecond
	backoffMax   = time.Second
)

// Add adds a listener and takes ownership of it. It must be called before Serve.
func (m *Mux) Add(listener net.Listener) { m.listeners = append(m.listeners, listener) }
