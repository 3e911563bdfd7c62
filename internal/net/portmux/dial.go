package portmux

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

var errTooMany = errors.New("too many connections")

// DialHTTP1 returns an in-process connection to the server of HTTP1. That server sees the addresses
// and the certificate of client. The connection counts against the limit until both ends are
// closed. Such connections get half of the limit, since one client could open them all. The error
// is net.ErrClosed once the server accepts no more.
func (m *Mux) DialHTTP1(client net.Conn) (net.Conn, error) {
	if !m.addPipe() {
		return nil, errTooMany
	}
	near, far := net.Pipe()
	var halfClosed atomic.Bool
	closing := func() {
		// Close leaves the timers of a pipe running, and then they can't be stopped.
		_ = far.SetDeadline(time.Time{})
		if halfClosed.Swap(true) {
			m.pipeClosed()
		}
	}
	if !m.http1.deliver(&pipeConn{far, client, sync.OnceFunc(closing)}) {
		closing()
		return nil, net.ErrClosed
	}
	return &pipeConn{near, client, sync.OnceFunc(closing)}, nil
}

// addPipe counts a connection of DialHTTP1, and reports whether there was room for it.
func (m *Mux) addPipe() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.conns >= m.connsMax || m.pipes >= m.connsMax/2 {
		return false
	}
	m.conns++
	m.pipes++
	return true
}

func (m *Mux) pipeClosed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conns--
	m.pipes--
}

// pipeConn is an end of a connection of DialHTTP1.
type pipeConn struct {
	net.Conn
	client  net.Conn
	closing func()
}

// Close implements net.Conn.
func (c *pipeConn) Close() error {
	c.closing()
	return c.Conn.Close()
}

// LocalAddr implements net.Conn.
func (c *pipeConn) LocalAddr() net.Addr { return c.client.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c *pipeConn) RemoteAddr() net.Addr { return c.client.RemoteAddr() }

// NetConn returns the client's connection, which has the TLS state.
func (c *pipeConn) NetConn() net.Conn { return c.client }
