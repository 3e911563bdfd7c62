package portmux

import (
	"crypto/tls"
	"slices"
)

// writeBytesMax limits a single write. Only a completed one shows that a client still reads.
const writeBytesMax = 64 << 10

// Write implements io.Writer.
func (c *muxConn) Write(b []byte) (written int, _ error) {
	defer c.writing.Store(0)
	for part := range slices.Chunk(b, writeBytesMax) {
		c.writing.Store(c.writes.Add(1))
		n, err := c.Conn.Write(part)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// Writing returns the number of the write in progress, 0 if there is none.
func (c *muxConn) Writing() uint64 { return c.writing.Load() }

// Abort closes the socket, without TLS's last message, which could block. The connection's server
// then gets an error, and calls Close.
func (c *muxConn) Abort() {
	socket := c.Conn
	if secured, ok := socket.(*tls.Conn); ok {
		socket = secured.NetConn()
	}
	_ = socket.Close() // it fails only if it is closed already
}
