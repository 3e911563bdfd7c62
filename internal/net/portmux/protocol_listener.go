package portmux

import (
	"net"
	"sync"
)

// protocolListener is the listener of one protocol.
type protocolListener struct {
	addr  net.Addr
	conns chan net.Conn
	// closed is closed by Close.
	closed chan struct{}
	once   sync.Once
}

func newProtocolListener(addr net.Addr) *protocolListener {
	return &protocolListener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// deliver waits until conn is accepted. If the listener is closed, it closes conn and returns
// false.
func (s *protocolListener) deliver(conn net.Conn) bool {
	select {
	case s.conns <- conn:
		return true
	case <-s.closed:
		_ = conn.Close()
		return false
	}
}

// Accept implements net.Listener.
func (s *protocolListener) Accept() (net.Conn, error) {
	select {
	case <-s.closed:
		return nil, net.ErrClosed
	default:
	}
	select {
	case conn := <-s.conns:
		return conn, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. It is idempotent.
func (s *protocolListener) Close() error {
	s.once.Do(func() { close(s.closed) })
	return nil
}

// Addr implements net.Listener.
func (s *protocolListener) Addr() net.Addr { return s.addr }
