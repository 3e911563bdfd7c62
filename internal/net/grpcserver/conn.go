package grpcserver

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
)

// HTTP/2 sizes and limits. The flow-control windows are those granted to clients.
const (
	frameBytesDefault   = 16 << 10
	windowBytesDefault  = 64<<10 - 1
	streamWindowBytes   = 1 << 20
	connWindowBytes     = 16 << 20
	readBufferBytesMin  = 2 << 10
	readBufferBytes     = 64 << 10
	handshakeTimeoutMax = 10 * time.Second
)

// conn is a client connection.
type conn struct {
	server *Server
	net    net.Conn
	// base is the parent of the contexts of all calls.
	base   context.Context
	cancel context.CancelCauseFunc
	in     readState
	// running counts the connection's own goroutines, without handlers. draining is
	// closed when the server stops gracefully.
	running  sync.WaitGroup
	draining chan struct{}
	// carriesHTTP is set by the first request that is not a gRPC call.
	carriesHTTP atomic.Bool

	// mu guards the fields below.
	mu      sync.Mutex
	out     out
	streams map[uint32]*stream
	// lastID is the highest id of an accepted stream. noNewStreams refuses all later
	// ones.
	lastID       uint32
	noNewStreams bool
	// held is set between startHold and endHold.
	held bool
	// abandoned counts running handlers whose calls the client has cancelled.
	abandoned int
	// openAtEnd are the streams that were open when the connection ended.
	openAtEnd []*stream
	failure   error
	liveness  liveness
	deadlines deadlineTimer
}

// readState is used only by the goroutine that reads.
type readState struct {
	buffer *bufio.Reader
	// hasSettings is true if the client's first SETTINGS frame was read.
	hasSettings bool
	// lastID is the highest stream id that the client has used.
	lastID uint32
	// lastUnary is the unary call that was opened last, while its message is
	// incomplete.
	lastUnary *stream
	// newUnary are the unary calls that were opened since the last flushAndThrottle.
	newUnary []*stream
	// headerBlock is an incomplete header.
	headerBlock headerBlock
	hpack       *hpack.Decoder
	header      requestHeader
	// requestCache maps compressed header blocks to decoded requests. It is cleared
	// whenever the HPACK table may change.
	requestCache map[string]request
	// fields are the metadata of the last call. ctx is base with that metadata.
	fields []hpack.HeaderField
	ctx    context.Context
	md     metadata.MD
	// windowUsed are bytes that were received and not yet returned to the connection's
	// window.
	windowUsed int
	// refusedSome is true if a call was refused since the last yieldAfterRefusals.
	refusedSome bool
	// refusal is the encoded response for the error refusedFor.
	refusedFor error
	refusal    []byte
}

// connectionError is a violation of the protocol by the client. It ends the connection.
type connectionError struct {
	code   http2.ErrCode
	reason string
}

func (e *connectionError) Error() string {
	return "grpcserver: " + e.code.String() + ": " + e.reason
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{
		server: s, net: nc, streams: map[uint32]*stream{}, draining: make(chan struct{}),
	}
	base := peer.NewContext(context.Background(), &peer.Peer{
		Addr: nc.RemoteAddr(), LocalAddr: nc.LocalAddr(),
	})
	if s.opts.ConnContext != nil {
		base = s.opts.ConnContext(base, nc)
	}
	c.base, c.cancel = context.WithCancelCause(base)
	c.in.buffer = bufio.NewReaderSize(nc, readBufferBytesMin)
	c.in.requestCache = map[string]request{}
	c.in.hpack = hpack.NewDecoder(headerTableBytes, c.in.header.add)
	c.in.hpack.SetMaxStringLength(headerBytesMax)
	c.out.init(&c.mu)
	// The settings have to be the first frame.
	c.out.settings(
		http2.Setting{ID: http2.SettingInitialWindowSize, Val: streamWindowBytes},
		http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: s.opts.StreamsMax},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: headerBytesMax},
	)
	c.out.windowUpdate(0, connWindowBytes-windowBytesDefault)
	if !s.isOpen() {
		c.startHold()
	}
	return c
}

// serve reads until the connection ends. Handlers may still run afterwards.
func (c *conn) serve() {
	c.running.Go(c.keepalive)
	err := c.readPreface()
	if err == nil {
		err = c.read()
	}
	var connErr *connectionError
	if errors.As(err, &connErr) {
		c.sendGoAway(connErr)
		// Closing a socket with unread data sends a reset, and the client might not get
		// the reason. So read until the client closes.
		_, _ = io.Copy(io.Discard, c.net)
	}
	c.fail(err)
	c.releaseUnstarted()
	c.running.Wait()
}

// readPreface reads the bytes that start every HTTP/2 connection.
func (c *conn) readPreface() error {
	if err := c.net.SetReadDeadline(time.Now().Add(handshakeTimeoutMax)); err != nil {
		return err
	}
	preface := make([]byte, len(http2.ClientPreface))
	if _, err := io.ReadFull(c.in.buffer, preface); err != nil {
		return err
	}
	if string(preface) != http2.ClientPreface {
		return errors.New("grpcserver: no HTTP/2 preface")
	}
	return nil
}

// read handles frames until one fails or the connection ends.
func (c *conn) read() error {
	for {
		f, err := c.readFrame()
		if err != nil {
			return err
		}
		if err := c.handleFrame(f); err != nil {
			return err
		}
	}
}

// flushAndThrottle is called before the reader waits for more data. It flushes the output
// and applies backpressure: it blocks while the client is not reading responses, or while
// too many handlers of cancelled calls are still running.
func (c *conn) flushAndThrottle() {
	c.startMessageTimers()
	c.yieldAfterRefusals()
	c.mu.Lock()
	defer c.mu.Unlock()
	o := &c.out
	for {
		if !o.flushDue {
			c.flushLocked()
		}
		if c.failure != nil || o.writeClosed ||
			len(o.buf) < outBytesMax && c.abandoned <= abandonedMax {
			return
		}
		if o.flushDue || o.flushing || len(o.buf) == 0 {
			o.resumeReader.Wait()
		}
	}
}

// sendGoAway tells the client which rule it broke, and ends all calls.
func (c *conn) sendGoAway(connErr *connectionError) {
	c.mu.Lock()
	c.out.goAway(c.lastID, connErr.code, connErr.reason)
	c.noNewStreams = true
	streams := c.removeStreamsLocked()
	c.closeIfDoneLocked()
	c.mu.Unlock()
	for _, st := range streams {
		st.cancel(context.Canceled)
	}
	c.flush()
}

// fail closes the connection and cancels all of its calls. Only the first call has an
// effect.
func (c *conn) fail(err error) {
	if err == nil {
		err = io.EOF
	}
	c.mu.Lock()
	if c.failure != nil {
		c.mu.Unlock()
		return
	}
	c.failure, c.noNewStreams = err, true
	c.endBorrowLocked()
	streams := c.removeStreamsLocked()
	c.mu.Unlock()
	_ = c.net.Close()
	c.cancel(err)
	for _, st := range streams {
		st.cancel(context.Canceled)
	}
}

// removeStreamsLocked removes and returns all streams, and wakes all goroutines that
// wait. c.mu is held.
func (c *conn) removeStreamsLocked() []*stream {
	streams := make([]*stream, 0, len(c.streams))
	for _, st := range c.streams {
		streams = append(streams, st)
		st.wakeLocked()
	}
	clear(c.streams)
	c.deadlines.stop()
	c.openAtEnd = append(c.openAtEnd, streams...)
	c.out.resumeReader.Broadcast()
	return streams
}
