package transport

import (
	"bufio"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/rawtcp"
	"github.com/miruvor/miruvor/internal/sched"
)

const (
	readBufferBytes = 64 << 10
	// writeStepBytes is the number of bytes that the peer has to read within Timing.Dead, unless
	// it reports progress.
	writeStepBytes = 128 << 10
)

var (
	errClosed       = errors.New("this node closed the connection")
	errClosedByPeer = errors.New("the peer closed the connection")
	errSilence      = errors.New("the peer did not answer in time")
	errAllReceived  = errors.New("the peer has received everything")
)

// conn is a framed connection with keepalives. One goroutine reads; any may write. The
// first failure closes it.
type conn struct {
	// socket is the network connection. raw reads and writes it, with TLS after startTLS; in
	// reads from raw.
	socket net.Conn
	raw    net.Conn
	in     *bufio.Reader
	timing Timing
	// noWriteDeadline is set if the peer may be too busy to read for longer than
	// Timing.Dead. The frames that it sends still prove it alive.
	noWriteDeadline bool
	frameMax        int
	counters        *counters
	// address is the address that this node listens on, or dialled: the relay's, on a detour.
	address string
	// detour is nil on a direct connection.
	detour *detour
	// peerZone is the zone of the peer, if this node has dialled.
	peerZone string
	// helloAt is when the hello of the peer arrived, if the peer dialled.
	helloAt time.Time
	madeAt  time.Time
	// writeLock is a mutex that can be acquired in a select.
	writeLock chan struct{}
	// wroteRecently is set by each write and cleared by each tick of keepAlive.
	wroteRecently atomic.Bool
	// stepAt is when the current write step began, relative to madeAt, or noStep.
	// receivingAt is likewise when the peer last reported progress.
	stepAt, receivingAt atomic.Int64
	progress            progressReader

	once  sync.Once
	done  chan struct{} // closed by fail
	cause error         // set before done is closed
}

const noStep = -1

func newConn(socket net.Conn, o *Options) *conn {
	raw := rawtcp.Wrap(socket)
	c := &conn{
		socket: socket, raw: raw, timing: o.Timing, frameMax: o.Limits.FrameBytesMax,
		counters: new(counters), writeLock: make(chan struct{}, 1), done: make(chan struct{}),
		madeAt: time.Now(),
	}
	c.in = bufio.NewReaderSize(deadlineReader{raw, c.timing.Dead}, readBufferBytes)
	c.progress.interval, c.progress.due = c.timing.Idle/reportsPerIdle, make(chan struct{}, 1)
	c.stepAt.Store(noStep)
	c.receivingAt.Store(noStep)
	return c
}

// deadlineReader fails a read if the peer sends nothing for Timing.Dead.
type deadlineReader struct {
	net.Conn
	dead time.Duration
}

func (r deadlineReader) Read(p []byte) (int, error) {
	if err := r.SetReadDeadline(time.Now().Add(r.dead)); err != nil {
		return 0, err
	}
	return r.Conn.Read(p)
}

// fail closes the connection and keeps the first cause.
func (c *conn) fail(cause error) {
	c.once.Do(func() {
		c.cause = withoutAddresses(cause)
		close(c.done)
		_ = c.socket.Close() // an error does not matter for a failed connection
	})
}

func (c *conn) close() { c.fail(errClosed) }

// failBecause closes the connection and returns the first cause, which may differ from
// err.
func (c *conn) failBecause(err error) error {
	c.fail(err)
	<-c.done
	return c.cause
}

// withoutAddresses removes addresses and ports from an error, so that a repeated
// failure has the same text and is logged once.
func withoutAddresses(err error) error {
	if plain := certs.Explain(err); plain != err {
		return plain // an error of TLS
	}
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return errClosedByPeer
	case isTimeout(err):
		return errSilence
	}
	return err
}

func isTimeout(err error) bool {
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}

// write sends whole frames. After an error the peer has not received the last of them
// completely, and never will.
func (c *conn) write(frame []byte) error {
	select {
	case c.writeLock <- struct{}{}:
	case <-c.done:
		return c.cause
	}
	defer func() { <-c.writeLock }()
	return c.writeLocked(frame)
}

func (c *conn) writeLocked(frame []byte) error {
	c.wroteRecently.Store(true)
	defer c.stepAt.Store(noStep)
	for rest := frame; len(rest) > 0; {
		now := time.Now()
		c.stepAt.Store(int64(now.Sub(c.madeAt)))
		if err := c.renewWriteDeadline(now); err != nil {
			return c.failBecause(err)
		}
		n, err := c.raw.Write(rest[:min(len(rest), writeStepBytes)])
		if err != nil {
			return c.failBecause(err)
		}
		rest = rest[n:]
	}
	c.counters.framesSent.Add(1)
	c.counters.bytesSent.Add(uint64(len(frame)))
	return nil
}

func (c *conn) renewWriteDeadline(now time.Time) error {
	if c.noWriteDeadline {
		return nil
	}
	return c.raw.SetWriteDeadline(now.Add(c.timing.Dead))
}

// read returns the next frame, skipping keepalives. The caller owns the payload. After an
// error nothing more can be read. If the error is a refusal (a malformed frame) or
// errClosedByPeer, the connection can still be written to.
func (c *conn) read() (frameKind, []byte, error) {
	for {
		kind, payload, err := readFrame(c.progress.nextFrame(c.in), c.frameMax)
		if errors.Is(err, errFrame) {
			return 0, nil, refuse("%v", err)
		}
		if errors.Is(err, io.EOF) {
			return 0, nil, errClosedByPeer
		}
		if err != nil {
			return 0, nil, c.failBecause(err)
		}
		c.counters.framesReceived.Add(1)
		c.counters.bytesReceived.Add(uint64(frameHeaderBytes + len(payload)))
		if kind != frameIdle {
			return kind, payload, nil
		}
		if string(payload) == receivingPayload {
			c.noteProgress()
		}
	}
}

// keepAlive sends an empty frame after each whole Timing.Idle without a write, and reports
// the progress of long frames, until the connection fails.
func (c *conn) keepAlive() {
	idle, beat := newFrame(frameIdle, ""), sched.Beat(c.timing.Idle)
	for {
		select {
		case <-c.done:
			return
		case <-c.progress.due:
			_ = c.write(newFrame(frameIdle, receivingPayload)) // a failure closes done
			continue
		case <-beat:
			beat = sched.Beat(c.timing.Idle)
		}
		if c.wroteRecently.Swap(false) {
			continue
		}
		select {
		case c.writeLock <- struct{}{}:
			_ = c.writeLocked(idle) // a failure closes done
			<-c.writeLock
		default: // someone is writing
		}
	}
}

// disableWriteDeadline lets later writes wait for the peer without a limit.
func (c *conn) disableWriteDeadline() {
	c.noWriteDeadline = true
	if err := c.raw.SetWriteDeadline(time.Time{}); err != nil {
		c.fail(err)
	}
}

// closeWrite closes the connection for writing. It keeps writeLock, so that later
// writes wait until the connection fails.
func (c *conn) closeWrite() {
	select {
	case c.writeLock <- struct{}{}:
	case <-c.done:
		return
	}
	half, ok := c.raw.(interface{ CloseWrite() error })
	if !ok || half.CloseWrite() != nil {
		c.close()
	}
}

// drain closes the connection for writing and waits until the peer confirms that it has
// received everything. Then it returns errDirectReady.
func (c *conn) drain() error {
	defer c.failAfter(c.timing.DirectDial)()
	c.closeWrite()
	<-c.done
	if errors.Is(c.cause, errAllReceived) {
		return errDirectReady
	}
	return c.cause
}

// alive reports whether the connection has not failed yet.
func (c *conn) alive() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}
