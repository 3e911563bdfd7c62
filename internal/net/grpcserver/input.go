package grpcserver

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

const encodingGzip = "gzip"

// encodingsAccepted are the encodings that clients may use. A client that uses another
// one gets this list (gRPC's doc/compression.md).
const encodingsAccepted = "identity,gzip"

// input buffers the messages that a client sends on a stream.
type input struct {
	gzipped bool
	// ended is set once the client has half-closed the stream.
	ended atomic.Bool

	mu sync.Mutex
	// partial is an incomplete message, messages are complete and wait for the handler.
	partial  *buffer
	messages []*buffer
	// reserved is the memory of a stream's messages, and handled the part of the one that the
	// handler has. refused is set if its Slot has no more.
	reserved, handled int
	refused           bool
	// failure is the error that stopped reading.
	failure error
	// windowUsed are bytes that were received and not yet returned to the stream's
	// window, windowToReturn the part that may be returned.
	windowUsed, windowToReturn int
	// arrived wakes a handler that waits for messages. It is nil for unary calls.
	// messageTimer ends the call if a message is not complete in time.
	arrived      chan struct{}
	messageTimer *time.Timer
}

// handleData handles a DATA frame.
func (c *conn) handleData(f frame) error {
	if err := c.checkIdle(f.id); err != nil {
		return err
	}
	size := len(f.payload) // with the padding
	if c.in.windowUsed += size; c.in.windowUsed > connWindowBytes {
		return &connectionError{http2.ErrCodeFlowControl, "more was sent than granted"}
	}
	if c.in.windowUsed >= connWindowBytes/4 {
		c.mu.Lock()
		c.out.windowUpdate(0, uint32(c.in.windowUsed))
		c.mu.Unlock()
		c.in.windowUsed = 0
	}
	part, err := f.withoutPadding()
	if err != nil {
		return err
	}
	st := c.in.lastUnary
	if st == nil || st.id != f.id {
		c.mu.Lock()
		st = c.streams[f.id]
		c.mu.Unlock()
	}
	switch {
	case st == nil: // it has ended meanwhile
	case st.input.ended.Load():
		c.resetStream(f.id, http2.ErrCodeStreamClosed)
	default:
		st.data(part, size, f.flags.Has(http2.FlagDataEndStream))
	}
	return nil
}

// data handles the payload of a DATA frame. size is its flow-control length.
func (st *stream) data(part []byte, size int, endStream bool) {
	in := &st.input
	in.mu.Lock()
	in.windowUsed += size
	in.windowToReturn += size
	if in.windowUsed > streamWindowBytes {
		in.mu.Unlock()
		st.conn.resetStream(st.id, http2.ErrCodeFlowControl)
		return
	}
	for len(part) > 0 && in.failure == nil {
		part = st.assemble(part)
	}
	st.timePartialMessage()
	failure, grant, refused := in.failure, st.takeWindowToReturn(endStream), in.refused
	in.mu.Unlock()
	if refused {
		st.endUnread()
		return
	}
	if grant > 0 {
		st.sendWindowUpdate(grant)
	}
	if endStream {
		st.inputEnded()
		return
	}
	if failure != nil && st.method.unary != nil {
		st.fail(failure)
		return
	}
	st.wakeHandler()
}

// fail ends a unary call whose message can't be read.
func (st *stream) fail(err error) {
	c := st.conn
	c.mu.Lock()
	c.sendTrailersLocked(st, statusOf(err))
	c.mu.Unlock()
	st.cancel(context.Canceled)
	st.cancelBeforeStart(statusOf(err).Code())
}

// growthMax limits a message's buffer to this multiple of the bytes received, whatever
// length the client declares.
const growthMax = 16

// assemble appends to the incomplete message, and returns the bytes that belong to the
// next one.
func (st *stream) assemble(part []byte) (rest []byte) {
	in := &st.input
	if st.method == relayed {
		in.addBody(part)
		return nil
	}
	switch {
	case in.partial != nil:
	case st.method.unary == nil:
		in.partial = new(buffer) // it may wait for long, and a pooled one may be much larger
	default:
		in.partial = newBuffer()
	}
	b := in.partial
	isNew := len(b.bytes) < messageHeadBytes
	if missing := messageHeadBytes - len(b.bytes); missing > 0 {
		n := min(missing, len(part))
		b.bytes, part = append(b.bytes, part[:n]...), part[n:]
		if n < missing {
			return nil
		}
	}
	size := int(binary.BigEndian.Uint32(b.bytes[1:]))
	if err := st.conn.server.checkSize(size); err != nil {
		in.failure = err
		return nil
	}
	if isNew {
		if in.failure = st.reserve(size); in.failure != nil {
			return nil
		}
	}
	n := min(messageHeadBytes+size-len(b.bytes), len(part))
	if have := len(b.bytes) + n; have > cap(b.bytes) {
		b.grow(min(messageHeadBytes+size, growthMax*have))
	}
	b.bytes, rest = append(b.bytes, part[:n]...), part[n:]
	if len(b.bytes) == messageHeadBytes+size {
		in.partial = nil
		if st.method.unary == nil {
			in.stopTimer()
		}
		st.addMessage(b)
	}
	return rest
}

// addMessage adds a complete message.
func (st *stream) addMessage(b *buffer) {
	in := &st.input
	if st.method.unary != nil && len(in.messages) > 0 {
		in.failure = status.Error(codes.Internal, "a unary call has more than one message")
		return
	}
	in.messages = append(in.messages, b)
}

// Flags of a message.
const (
	flagPlain = iota
	flagCompressed
)

// decompress returns a message without its prefix, decompressed if necessary. It may
// alias b.
func (st *stream) decompress(b *buffer) ([]byte, error) {
	data := b.bytes[messageHeadBytes:]
	switch flag := b.bytes[0]; {
	case flag == flagPlain:
		return data, nil
	case flag != flagCompressed:
		return nil, status.Errorf(codes.Internal, "grpc: a message has the unknown flag %d", flag)
	case !st.input.gzipped:
		return nil, status.Error(codes.Internal,
			"grpc: compressed flag set with identity or empty encoding")
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, status.Errorf(codes.Internal, "grpc: failed to decompress: %v", err)
	}
	return st.inflate(r, 2*len(data))
}

// inflate reads a decompressed message, which may have about size bytes. It reserves the
// memory before each step, since a few bytes can stand for the longest message.
func (st *stream) inflate(r io.Reader, size int) (plain []byte, _ error) {
	limit := st.conn.server.opts.MessageBytesMax
	for len(plain) <= limit {
		if len(plain) == cap(plain) {
			more := min(max(size, len(plain)), limit+1-len(plain))
			if err := st.reserveForHandler(more); err != nil {
				return nil, err
			}
			plain = append(make([]byte, 0, len(plain)+more), plain...)
		}
		n, err := r.Read(plain[len(plain):cap(plain)])
		switch plain = plain[:len(plain)+n]; {
		case errors.Is(err, io.EOF) && len(plain) <= limit:
			return plain, nil
		case err != nil && !errors.Is(err, io.EOF):
			return nil, status.Errorf(codes.Internal, "grpc: failed to decompress: %v", err)
		}
	}
	return nil, status.Errorf(codes.ResourceExhausted,
		"grpc: received message after decompression larger than max %d", limit)
}

// checkSize refuses a message that is too long.
func (s *Server) checkSize(size int) error {
	if limit := s.opts.MessageBytesMax; size > limit {
		return status.Errorf(codes.ResourceExhausted,
			"grpc: received message larger than max (%d vs. %d)", size, limit)
	}
	return nil
}

// takeWindowToReturn returns how many bytes to return to the client's window now: none
// while a message waits for the handler, and otherwise all, once they are half of the
// window.
func (st *stream) takeWindowToReturn(endStream bool) int {
	in := &st.input
	waits := st.method.stream != nil && len(in.messages) > 0
	if endStream || waits || in.windowToReturn < streamWindowBytes/2 {
		return 0
	}
	n := in.windowToReturn
	in.windowUsed -= n
	in.windowToReturn = 0
	return n
}

func (st *stream) sendWindowUpdate(bytes int) {
	c := st.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams[st.id] == st {
		c.out.windowUpdate(st.id, uint32(bytes))
	}
}

// inputEnded is called after the client's last frame on the stream. It starts the
// handler of a unary call.
func (st *stream) inputEnded() {
	in := &st.input
	in.ended.Store(true)
	if st.method.stream != nil {
		st.wakeHandler()
		return
	}
	st.conn.in.lastUnary = nil
	in.mu.Lock()
	failure, ready, partial := in.failure, in.messages, in.partial != nil
	in.messages = nil
	in.stopTimer()
	in.mu.Unlock()
	switch {
	case failure != nil:
		st.fail(failure)
	case partial:
		st.fail(status.Error(codes.Internal, "the call ends in the middle of a message"))
	case len(ready) == 0:
		st.fail(status.Error(codes.Internal, "a unary call has no message"))
	default:
		if st.handler.start() {
			st.conn.server.startUnary(st, ready[0])
		}
	}
}

// wakeHandler wakes a handler that waits for a message.
func (st *stream) wakeHandler() {
	select {
	case st.input.arrived <- struct{}{}:
	default: // it is awake already, or the call is unary
	}
}

// nextMessage waits for a message, whose memory counts until the next call. It returns io.EOF after
// the last.
func (st *stream) nextMessage() (*buffer, error) {
	in := &st.input
	for {
		in.mu.Lock()
		st.unreserve(in.handled)
		in.handled = 0
		// Load ended first: if it is set, all messages are in the list.
		ended := in.ended.Load()
		if len(in.messages) > 0 {
			message := in.messages[0]
			in.handled = bufferBytes + len(message.bytes) - messageHeadBytes
			clear(in.messages[:1])
			in.messages = in.messages[1:]
			st.timePartialMessage()
			grant := st.takeWindowToReturn(ended)
			in.mu.Unlock()
			if grant > 0 {
				st.sendWindowUpdate(grant)
				st.conn.flushSoon()
			}
			return message, nil
		}
		failure, partial := in.failure, in.partial != nil
		in.mu.Unlock()
		switch {
		case failure != nil:
			return nil, failure
		case ended && partial:
			return nil, status.Error(codes.Internal, "the stream ends in the middle of a message")
		case ended:
			return nil, io.EOF
		}
		select {
		case <-in.arrived:
		case <-st.Done():
			return nil, status.FromContextError(st.Err()).Err()
		}
	}
}

// messageTimeout is how long a client may take to send a message. The
// message counts in the Slot from its first byte on, at the expense of other calls.
const messageTimeout = 20 * time.Second

// startMessageTimers is called before the reader waits for more data. It starts timers
// for the unary calls whose messages are incomplete. Most calls are complete by then
// and need no timer.
func (c *conn) startMessageTimers() {
	for i, st := range c.in.newUnary {
		if st.handler.isPending() {
			st.startMessageTimer()
		}
		c.in.newUnary[i] = nil
	}
	c.in.newUnary = c.in.newUnary[:0]
}

func (st *stream) startMessageTimer() {
	st.input.mu.Lock()
	defer st.input.mu.Unlock()
	st.input.messageTimer = time.AfterFunc(messageTimeout, func() {
		st.fail(status.Errorf(codes.DeadlineExceeded,
			"the message did not come within %v", messageTimeout))
		st.conn.flush()
	})
}

// timePartialMessage ends a stream whose handler waits for the rest of a message for too long.
// Behind other messages the client may have no window for it. in.mu is held.
func (st *stream) timePartialMessage() {
	in := &st.input
	if st.method.unary == nil && in.partial != nil && len(in.messages) == 0 &&
		in.messageTimer == nil {
		in.messageTimer = time.AfterFunc(messageTimeout, st.endUnread)
	}
}

// stopTimer stops messageTimer. in.mu is held.
func (in *input) stopTimer() {
	if in.messageTimer != nil {
		in.messageTimer.Stop()
		in.messageTimer = nil
	}
}
