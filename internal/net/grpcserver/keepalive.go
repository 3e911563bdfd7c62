package grpcserver

import (
	"errors"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

// liveness tracks a connection's traffic and pings.
type liveness struct {
	// received counts reads from the client, writes those to it.
	received, writes atomic.Uint64
	// pingedAt is the time of the client's last ping, strikes the number of pings that
	// came too early. The connection's lock guards both.
	pingedAt time.Time
	strikes  int
	// sent counts the bytes of messages for the client. The connection's lock guards it.
	sent int64
}

const (
	// strikesMax is how many early pings are allowed, as in gRPC's servers.
	strikesMax = 2
	// idleMinTime is the minimum ping interval for a client without calls.
	idleMinTime = 2 * time.Hour
)

// keepalive runs until the connection ends. It pings a client that has sent nothing for a
// while, and disconnects it if it does not answer. It also drains the connection when the
// server stops gracefully. It starts goroutines to write, since a write may block
// forever.
func (c *conn) keepalive() {
	k := c.server.opts.Keepalive
	timer := time.NewTimer(k.Interval)
	defer timer.Stop()
	before, pinged := uint64(0), false
	draining, drainTimer := c.draining, (<-chan time.Time)(nil)
	opened := c.server.opts.Opened
	for {
		select {
		case <-opened:
			opened = nil
			if c.endHold() {
				c.running.Go(c.flush)
			}
			continue
		case <-c.base.Done():
			return
		case <-draining:
			draining, drainTimer = nil, time.After(drainTimeout)
			c.announceDrain()
			continue
		case <-drainTimer:
			c.refuseNewStreams()
			c.running.Go(c.flush)
			continue
		case <-timer.C:
		}
		now := c.liveness.received.Load()
		switch {
		case now != before:
			before, pinged = now, false
			timer.Reset(k.Interval)
		case pinged:
			c.fail(errors.New("grpcserver: the client does not answer"))
			return
		default:
			pinged = true
			c.mu.Lock()
			c.out.ping([8]byte{}, 0)
			c.mu.Unlock()
			c.running.Go(c.flush)
			timer.Reset(k.Timeout)
		}
	}
}

// handlePing answers a ping, and disconnects a client that pings too often. Clients may
// ping once after each response, to measure the bandwidth.
func (c *conn) handlePing(data [8]byte, ack bool) error {
	if ack {
		if data == drainPing {
			c.handleDrainAck()
		}
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out.ping(data, http2.FlagPingAck)
	l, now := &c.liveness, time.Now()
	minInterval := c.server.opts.Keepalive.MinTime
	if len(c.streams) == 0 {
		minInterval = idleMinTime
	}
	switch {
	case c.carriesHTTP.Load(): // browsers and proxies don't know gRPC's rules
	case c.out.sentSincePing:
		c.out.sentSincePing, l.strikes = false, 0
	case !l.pingedAt.IsZero() && now.Sub(l.pingedAt) < minInterval:
		l.strikes++
	}
	l.pingedAt = now
	if l.strikes > strikesMax {
		return &connectionError{http2.ErrCodeEnhanceYourCalm, "too_many_pings"}
	}
	return nil
}
