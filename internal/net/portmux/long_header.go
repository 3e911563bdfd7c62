package portmux

import (
	"bytes"
	"net"
)

// A header of up to shortHeaderBytes needs no memory beyond that of its connection.
const shortHeaderBytes = 8 << 10

// longHeader counts what an HTTP/1 server has read since its last request, which is a header. That
// server orders all calls of its methods.
type longHeader struct {
	hold       func(bytes int64) error
	read, held int64
}

// OnLongHeader has a connection of a Mux call hold before it reads more of a long header of HTTP/1,
// with the size that this may reach. An error fails the read. Its server must call SetAnswering,
// also when the connection is closed, which calls hold with 0. hold may be nil.
func OnLongHeader(conn net.Conn, hold func(bytes int64) error) {
	if c, ok := conn.(*muxConn); ok {
		c.header.hold = hold
	}
}

func (h *longHeader) count(read []byte) {
	const lineBytes = 32 // a parsed line takes far more than its text
	h.read += int64(len(read) + lineBytes*bytes.Count(read, []byte{'\n'}))
}

func (h *longHeader) holdIfLong() error {
	if h.read <= max(h.held, shortHeaderBytes) {
		return nil
	}
	err := h.hold(2 * h.read)
	if err == nil {
		h.held = 2 * h.read
	}
	return err
}

func (h *longHeader) end() {
	if h.read == 0 { // as in a server of HTTP/2, which reads meanwhile
		return
	}
	if h.held > 0 {
		_ = h.hold(0) // giving back never fails
	}
	h.read, h.held = 0, 0
}
