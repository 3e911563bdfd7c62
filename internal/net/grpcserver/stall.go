package grpcserver

import (
	"context"
	"errors"
	"time"

	"golang.org/x/net/http2"
)

const (
	// stallChecksMax is the number of consecutive checks without progress after which a busy
	// server abandons a unary or a relayed response. HasStalled does not know what these hold: a
	// Slot, or the memory of another connection. Counting checks instead of time keeps a pause of
	// this process from failing calls.
	stallChecksMax  = 10
	stallCheckEvery = time.Second
)

var errNotRead = errors.New("grpcserver: the client does not read")

// stallTimer detects a client that has stopped reading a response. The connection's lock
// guards it.
type stallTimer struct {
	timer *time.Timer
	// sent and writes are the connection's counters at the last check.
	sent   int64
	writes uint64
	// checks counts the checks since the stream last made progress.
	checks int
}

// startStallTimerLocked is called when a stream has to wait before it sends. c.mu is held.
func (st *stream) startStallTimerLocked() {
	if st.stall == nil {
		st.stall = &stallTimer{sent: st.conn.liveness.sent, writes: st.conn.liveness.writes.Load()}
		st.stall.timer = time.AfterFunc(stallCheckEvery, st.checkStall)
	}
}

// noteSentLocked is called after n bytes of a message were sent. c.mu is held.
func (st *stream) noteSentLocked(n int64) {
	st.conn.liveness.sent += n
	if st.stall != nil {
		st.stall.checks = 0
	}
}

// stopStallTimerLocked is called when a message is sent, or its call has ended. c.mu is held.
func (st *stream) stopStallTimerLocked() {
	if st.stall != nil {
		st.stall.timer.Stop()
		st.stall = nil
	}
}

// checkStall abandons a response that the client has stopped reading, if others need what it
// holds. If the socket itself is blocked, it closes the connection, because the handler may be the
// goroutine stuck in Write.
func (st *stream) checkStall() {
	checks, blocked := st.countStall()
	hasStalled, isBusy := st.conn.server.opts.HasStalled, st.conn.server.opts.IsBusy
	isLate := checks >= stallChecksMax && (st.method.unary != nil || st.method == relayed)
	ends := isLate && (isBusy == nil || isBusy()) ||
		checks > 0 && hasStalled != nil && hasStalled(st, time.Duration(checks)*stallCheckEvery)
	switch {
	case !ends:
	case blocked:
		st.conn.fail(errNotRead)
	case st.method.unary == nil:
		st.endUnread()
	default:
		st.cancel(context.DeadlineExceeded)
		st.wake()
	}
}

// endUnread ends a stream, which may be amid a message. Clients may repeat a refused stream by
// themselves. That is safe for etcd's streams, but not for a relayed request.
func (st *stream) endUnread() {
	code := http2.ErrCodeRefusedStream
	if st.method == relayed {
		code = http2.ErrCodeCancel
	}
	st.conn.mu.Lock()
	st.abortLocked(code)
	st.conn.mu.Unlock()
	st.cancel(context.Canceled)
	st.conn.flush()
}

// countStall runs one check, and returns the number of those without progress. blocked means
// that the whole connection is stuck, in a write or on flow control.
func (st *stream) countStall() (checks int, blocked bool) {
	c := st.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	s := st.stall
	if s == nil {
		return 0, false
	}
	othersSend := c.liveness.sent != s.sent
	isQueued := othersSend && c.windowLocked(st) > 0
	// On a slow link a stream may have no window because its data is still in the buffer, or
	// because the connection is not read while that is full.
	writes := c.liveness.writes.Load()
	waitsForLink := c.out.flushing && writes != s.writes
	if s.checks++; isQueued || waitsForLink {
		s.checks = 0
	}
	s.sent, s.writes = c.liveness.sent, writes
	s.timer.Reset(stallCheckEvery)
	return s.checks, (c.out.flushing || c.out.window <= 0) && !othersSend
}
