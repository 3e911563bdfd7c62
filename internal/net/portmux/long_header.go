package portmux

import (
	"net"
	"sync/atomic"
)

// A header of up to shortHeaderBytes needs no memory beyond that of its connection.
const shortHeaderBytes = 8 << 10

// longHeader counts what an HTTP/1 server has read since its last request, which is a header.
type longHeader struct {
	hold  func() (release func(), _ error)
	bytes atomic.Int64
	// release is set while the header has its memory.
	release atomic.Pointer[func()]
}

// OnLongHeader has a connection of a Mux call hold before it reads more of a long header of HTTP/1.
// An error fails the read. Its server must call SetAnswering, which releases what was held, also
// when the connection is closed. It has no effect on other connections. hold may be nil.
func OnLongHeader(conn net.Conn, hold func() (release func(), _ error)) {
	if c, ok := conn.(*muxConn); ok {
		c.header.hold = hold
	}
}

func (h *longHeader) holdIfLong() error {
	if h.bytes.Load() <= shortHeaderBytes || h.release.Load() != nil {
		return nil
	}
	release, err := h.hold()
	if err == nil {
		h.release.Store(&release)
	}
	return err
}

func (h *longHeader) end() {
	h.bytes.Store(0)
	if release := h.release.Swap(nil); release != nil {
		(*release)()
	}
}
