package grpcserver

import (
	"bufio"
	"encoding/binary"
	"time"

	"golang.org/x/net/http2"
)

// frame is a received frame. Its payload is valid until the next one is read.
type frame struct {
	kind    http2.FrameType
	flags   http2.Flags
	id      uint32
	payload []byte
}

// readFrame returns the next frame without copying its payload.
func (c *conn) readFrame() (frame, error) {
	head, err := c.peek(frameHeadBytes)
	if err != nil {
		return frame{}, err
	}
	size := int(head[0])<<16 | int(head[1])<<8 | int(head[2])
	if size > frameBytesDefault {
		return frame{}, &connectionError{http2.ErrCodeFrameSize, "a frame is too long"}
	}
	whole, err := c.peek(frameHeadBytes + size)
	if err != nil {
		return frame{}, err
	}
	f := frame{
		kind: http2.FrameType(whole[3]), flags: http2.Flags(whole[4]),
		id:      binary.BigEndian.Uint32(whole[5:]) &^ (1 << 31),
		payload: whole[frameHeadBytes:],
	}
	_, err = c.in.buffer.Discard(len(whole)) // the bytes stay valid until the next Peek
	return f, err
}

// peek returns the next n bytes. It waits for them if it has to.
func (c *conn) peek(n int) ([]byte, error) {
	if c.in.buffer.Buffered() >= n {
		return c.in.buffer.Peek(n)
	}
	c.flushAndThrottle()
	if n > c.in.buffer.Size() {
		c.growReadBuffer()
	}
	b, err := c.in.buffer.Peek(n)
	if c.in.buffer.Buffered() == c.in.buffer.Size() {
		c.growReadBuffer()
	}
	c.liveness.received.Add(1)
	return b, err
}

// growReadBuffer gives a connection the full buffer, which idle ones don't need. The small buffer
// delivers what it holds, and then passes reads through.
func (c *conn) growReadBuffer() { c.in.buffer = bufio.NewReaderSize(c.in.buffer, readBufferBytes) }

// withoutPadding returns the payload without the padding.
func (f *frame) withoutPadding() ([]byte, error) {
	if !f.flags.Has(http2.FlagDataPadded) {
		return f.payload, nil
	}
	if len(f.payload) == 0 || int(f.payload[0]) >= len(f.payload) {
		return nil, &connectionError{http2.ErrCodeProtocol, "the padding is longer than the frame"}
	}
	return f.payload[1 : len(f.payload)-int(f.payload[0])], nil
}

// headerFragment returns the part of the header block in a HEADERS frame.
func (f *frame) headerFragment() ([]byte, error) {
	const priorityBytes = 5
	b, err := f.withoutPadding()
	if err != nil || !f.flags.Has(http2.FlagHeadersPriority) {
		return b, err
	}
	if len(b) < priorityBytes {
		return nil, &connectionError{
			http2.ErrCodeFrameSize, "a header has no room for its priority",
		}
	}
	return b[priorityBytes:], nil
}

// lengths has the frame types with a fixed payload length.
var lengths = map[http2.FrameType]int{
	http2.FrameRSTStream: 4, http2.FramePing: 8, http2.FrameWindowUpdate: 4,
}

// check finds errors that do not depend on earlier frames.
func (f *frame) check() error {
	switch f.kind {
	case http2.FrameData, http2.FrameHeaders, http2.FramePriority, http2.FrameRSTStream,
		http2.FrameContinuation:
		if f.id == 0 {
			return &connectionError{http2.ErrCodeProtocol, f.kind.String() + " of no stream"}
		}
	case http2.FrameSettings, http2.FramePing, http2.FrameGoAway:
		if f.id != 0 {
			return &connectionError{http2.ErrCodeProtocol, f.kind.String() + " of a stream"}
		}
	}
	if f.kind == http2.FrameData || f.kind == http2.FrameHeaders {
		return nil
	}
	if n, ok := lengths[f.kind]; ok && n != len(f.payload) {
		return &connectionError{http2.ErrCodeFrameSize, f.kind.String() + " has a wrong length"}
	}
	return nil
}

// handleFrame handles a frame. An error ends the connection.
func (c *conn) handleFrame(f frame) error {
	if err := f.check(); err != nil {
		return err
	}
	if !c.in.hasSettings {
		return c.handleFirstFrame(f)
	}
	if c.in.headerBlock.open && (f.kind != http2.FrameContinuation || f.id != c.in.headerBlock.id) {
		return &connectionError{http2.ErrCodeProtocol, "a header is not continued"}
	}
	switch f.kind {
	case http2.FrameData:
		return c.handleData(f)
	case http2.FrameHeaders:
		return c.handleHeaders(f)
	case http2.FrameContinuation:
		return c.handleContinuation(f)
	case http2.FrameWindowUpdate:
		return c.handleWindowUpdate(f.id, binary.BigEndian.Uint32(f.payload)&^(1<<31))
	case http2.FrameSettings:
		return c.handleSettings(f)
	case http2.FramePing:
		return c.handlePing([8]byte(f.payload), f.flags.Has(http2.FlagPingAck))
	case http2.FrameRSTStream:
		return c.handleReset(f.id)
	case http2.FramePushPromise:
		return &connectionError{http2.ErrCodeProtocol, "a client pushes"}
	}
	return nil // GOAWAY, PRIORITY and unknown types are ignored
}

// handleFirstFrame handles the first frame, which has to be SETTINGS.
func (c *conn) handleFirstFrame(f frame) error {
	if f.kind != http2.FrameSettings || f.flags.Has(http2.FlagSettingsAck) {
		return &connectionError{http2.ErrCodeProtocol, "the first frame is no SETTINGS"}
	}
	c.in.hasSettings = true
	if err := c.net.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	return c.handleSettings(f)
}
