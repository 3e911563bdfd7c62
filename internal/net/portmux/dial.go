package portmux

import (
	"net"
)

// DialHTTP1 returns an in-process connection to the server of HTTP1. That server sees the addresses
// and the certificate of client. The connection counts against the limit, and is refused above it,
// like any other. The error is net.ErrClosed once the server accepts no more.
func (m *Mux) DialHTTP1(client net.Conn) (net.Conn, error) {
	near, far := net.Pipe()
	m.mu.Lock()
	isFull := m.conns >= m.connsMax
	if !isFull {
		m.conns++
	}
	m.mu.Unlock()
	if isFull {
		return &muxConn{Conn: near, head: refusalFor(nil).encode(false)}, far.Close()
	}
	if !m.http1.deliver(pipeConn{&muxConn{Conn: far, onClose: m.connClosed}, client}) {
		return nil, net.ErrClosed
	}
	return near, nil
}

// pipeConn is the server's end of a connection of DialHTTP1.
type pipeConn struct {
	net.Conn
	client net.Conn
}

// LocalAddr implements net.Conn.
func (c pipeConn) LocalAddr() net.Addr { return c.client.LocalAddr() }

// RemoteAddr implements net.Conn.
func (c pipeConn) RemoteAddr() net.Addr { return c.client.RemoteAddr() }

// NetConn returns the client's connection, which has the TLS state.
func (c pipeConn) NetConn() net.Conn { return c.client }
