package portmux

import (
	"net"
	"sync"
)

// OnClose has f called when a connection of a Mux is closed, and reports whether conn is one. The
// server that has accepted the connection calls it at most once, before it could close it.
func OnClose(conn net.Conn, f func()) bool {
	both := func(first func()) func() { return sync.OnceFunc(func() { first(); f() }) }
	switch c := conn.(type) {
	case *muxConn:
		c.onClose = both(c.onClose)
	case *pipeConn:
		c.closing = both(c.closing)
	default:
		return false
	}
	return true
}
