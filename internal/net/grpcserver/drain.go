package grpcserver

import (
	"math"
	"time"

	"golang.org/x/net/http2"
)

// A draining connection first tells the client to open no more calls. It refuses new
// calls once the client has acknowledged that, or after drainTimeout, so that no call
// is refused that was sent before the client knew. When the last call has ended and
// everything is written, it closes the connection for writing and waits for the client
// to close it.
const (
	drainTimeout = 5 * time.Second
	// lastWriteTimeout bounds the last writes, lingerTimeout the time until the client
	// closes the connection.
	lastWriteTimeout = 5 * time.Second
	lingerTimeout    = time.Second
)

// drainPing follows the first GOAWAY. Its ack proves that the client has read it.
var drainPing = [8]byte{'d', 'r', 'a', 'i', 'n'}

// drain makes the connection end after its open calls.
func (c *conn) drain() {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.draining:
	default:
		close(c.draining)
	}
}

// announceDrain sends a GOAWAY that refuses no call yet, and a ping.
func (c *conn) announceDrain() {
	c.mu.Lock()
	if !c.noNewStreams {
		c.out.goAway(math.MaxInt32, http2.ErrCodeNo, "")
		c.out.ping(drainPing, 0)
	}
	c.mu.Unlock()
	c.running.Go(c.flush)
}

// handleDrainAck handles the answer to the ping of announceDrain.
func (c *conn) handleDrainAck() {
	select {
	case <-c.draining:
		c.refuseNewStreams()
	default: // there was no such ping
	}
}

// refuseNewStreams refuses new streams. The connection ends after the last open one. It
// does not flush.
func (c *conn) refuseNewStreams() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noNewStreams {
		return
	}
	c.noNewStreams = true
	c.out.goAway(c.lastID, http2.ErrCodeNo, "")
	c.closeIfDoneLocked()
}

// closeIfDoneLocked makes the next flush close the connection, if it refuses new
// streams and none is open. c.mu is held.
func (c *conn) closeIfDoneLocked() {
	if !c.noNewStreams || len(c.streams) > 0 || c.out.closeAfterFlush {
		return
	}
	c.out.closeAfterFlush = true
	_ = c.net.SetWriteDeadline(time.Now().Add(lastWriteTimeout))
}

// closeWrite closes the connection for writing. The reader continues for lingerTimeout.
func (c *conn) closeWrite() {
	if w, ok := c.net.(interface{ CloseWrite() error }); ok {
		_ = w.CloseWrite()
	}
	_ = c.net.SetReadDeadline(time.Now().Add(lingerTimeout))
}
