package portmux

import (
	"net"
	"sync/atomic"
)

// A header of up to shortHeaderBytes needs no memory beyond that of its connection.
const shortHeaderBytes = 8 << 10

// HoldHeader waits for the memory of so many bytes of a header.
type HoldHeader func(bytes int64) (release func(), _ error)

// longHeader counts what an HTTP/1 server has read since its last request, which is a header.
type longHeader struct {
	hold  HoldHeader
	bytes atomic.Int64
	// held is set while the header has memory.
	held atomic.Pointer[heldHeader]
}

type heldHeader struct {
	bytes   int64
	release func()
}

// OnLongHeader has a connection of a Mux call hold before it reads more of a long header of HTTP/1.
// An error fails the read. Its server must call SetAnswering, which releases what was held, also
// when the connection is closed. It has no effect on other connections. hold may be nil.
func OnLongHeader(conn net.Conn, hold HoldHeader) {
	if c, ok := conn.(*muxConn); ok {
		c.header.hold = hold
	}
}

// holdIfLong holds twice what was read. It holds nothing while it waits for more.
func (h *longHeader) holdIfLong() error {
	bytes := h.bytes.Load()
	if held := h.held.Load(); bytes <= shortHeaderBytes || held != nil && bytes <= held.bytes {
		return nil
	}
	h.release()
	release, err := h.hold(2 * bytes)
	if err == nil {
		h.held.Store(&heldHeader{2 * bytes, release})
	}
	return err
}

func (h *longHeader) release() {
	if held := h.held.Swap(nil); held != nil {
		held.release()
	}
}

func (h *longHeader) end() {
	h.bytes.Store(0)
	h.release()
}
