package portmux

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// eofDelay is how long a request may keep running after EOF from its client. The server
// can't distinguish a half-closed connection from a closed one.
const eofDelay = 2 * time.Second

// muxConn is a connection whose first bytes, head, were read by the Mux. Read returns
// them first. Only one goroutine at a time may call Read.
type muxConn struct {
	net.Conn
	head []byte
	// onClose, if not nil, is called once when the connection is closed.
	onClose func()
	once    sync.Once
	// writes counts the writes, and writing is the number of the one in progress.
	writes, writing atomic.Uint64

	// answering is set while the server handles a request.
	answering atomic.Bool
	header    longHeader
	mu        sync.Mutex
	// deadlinePassed is true if the read deadline is in the past. Closing wake ends the
	// wait of delayEOF.
	deadlinePassed bool
	wake           chan struct{}
}

// SetAnswering tells a connection of a Mux whether its server is handling a request.
// Meanwhile Read returns io.EOF only after a delay. http.Server cancels the request
// when it sees io.EOF, but some clients close their side after the request and still
// read the response: nc with a pipe, for instance, and some health checks.
func SetAnswering(conn net.Conn, isAnswering bool) {
	if c, ok := conn.(*muxConn); ok {
		c.answering.Store(isAnswering)
		c.header.end()
	}
}

// Close implements net.Conn.
func (c *muxConn) Close() error {
	err := c.Conn.Close()
	c.interrupt(true)
	if c.onClose != nil {
		c.once.Do(c.onClose)
	}
	return err
}

// Read implements io.Reader.
func (c *muxConn) Read(b []byte) (int, error) {
	if len(c.head) == 0 {
		if err := c.header.holdIfLong(); err != nil {
			return 0, err
		}
		n, err := c.Conn.Read(b)
		if c.header.hold != nil && !c.answering.Load() {
			c.header.count(b[:n])
		}
		if n == 0 && err == io.EOF && c.answering.Load() {
			err = c.delayEOF(err)
		}
		return n, err
	}
	n := copy(b, c.head)
	if c.head = c.head[n:]; len(c.head) == 0 {
		c.head = nil
	}
	return n, nil
}

// delayEOF returns eof after eofDelay, or os.ErrDeadlineExceeded as soon as the read
// deadline has passed.
func (c *muxConn) delayEOF(eof error) error {
	c.mu.Lock()
	if c.deadlinePassed {
		c.mu.Unlock()
		return os.ErrDeadlineExceeded
	}
	wake := make(chan struct{})
	c.wake = wake
	c.mu.Unlock()
	timer := time.NewTimer(eofDelay)
	defer timer.Stop()
	select {
	case <-timer.C:
		return eof
	case <-wake:
		return os.ErrDeadlineExceeded
	}
}

// interrupt sets deadlinePassed. If it is true, a waiting delayEOF returns, and later
// ones return at once.
func (c *muxConn) interrupt(deadlinePassed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadlinePassed = deadlinePassed
	if deadlinePassed && c.wake != nil {
		close(c.wake)
		c.wake = nil
	}
}

// SetReadDeadline implements net.Conn. A deadline in the past interrupts Read.
// http.Server does that when a handler takes over the connection.
func (c *muxConn) SetReadDeadline(t time.Time) error {
	err := c.Conn.SetReadDeadline(t)
	c.interrupt(!t.IsZero() && !t.After(time.Now()))
	return err
}

// NetConn returns the underlying connection, a *tls.Conn if the client uses TLS.
func (c *muxConn) NetConn() net.Conn { return c.Conn }

// CloseWrite closes the connection for writing, if it supports that. Servers do so to
// let clients read everything.
func (c *muxConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return errors.ErrUnsupported
}

// preface is what an HTTP/2 client sends first (RFC 9113, 3.4).
const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// readHead reads just enough of r to decide whether it starts with the preface, and
// returns the bytes read.
func readHead(r io.Reader) (head []byte, isHTTP2 bool, err error) {
	head = make([]byte, 0, len(preface))
	for len(head) < len(preface) {
		n, err := r.Read(head[len(head):cap(head)])
		head = head[:len(head)+n]
		switch {
		case !strings.HasPrefix(preface, string(head)):
			return head, false, nil
		case err != nil && len(head) < len(preface):
			return head, false, err
		}
	}
	return head, true, nil
}
