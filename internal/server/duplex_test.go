package server

import (
	"errors"
	"net"
	"sync"
	"time"
)

// duplex is a connection in memory whose directions end separately, as those of TCP do. The
// transport needs that to replace a relay without losing a message.
type duplex struct {
	net.Conn // to read from
	out      net.Conn
}

func (c duplex) Write(p []byte) (int, error)         { return c.out.Write(p) }
func (c duplex) SetWriteDeadline(at time.Time) error { return c.out.SetWriteDeadline(at) }
func (c duplex) CloseWrite() error                   { return c.out.Close() }

func (c duplex) Close() error { return errors.Join(c.Conn.Close(), c.out.Close()) }

func (c duplex) SetReadDeadline(at time.Time) error {
	_ = c.Conn.SetReadDeadline(at) // it fails once the other end has closed, which Read reports
	return nil
}

// peerListener accepts the connections that are sent to incoming.
type peerListener struct {
	incoming chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

func newPeerListener() *peerListener {
	return &peerListener{incoming: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *peerListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *peerListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (*peerListener) Addr() net.Addr { return &net.UnixAddr{Net: "memory"} }
