package grpcserver

import (
	"context"
	"encoding/binary"
	"math"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/codes"
)

// handleSettings applies the client's settings and acknowledges them.
func (c *conn) handleSettings(f frame) error {
	const settingBytes = 6
	ack := f.flags.Has(http2.FlagSettingsAck)
	if len(f.payload)%settingBytes != 0 || ack && len(f.payload) > 0 {
		return &connectionError{http2.ErrCodeFrameSize, "SETTINGS has a wrong length"}
	}
	if ack {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.out.initialWindow
	for b := f.payload; len(b) > 0; b = b[settingBytes:] {
		s := http2.Setting{
			ID:  http2.SettingID(binary.BigEndian.Uint16(b)),
			Val: binary.BigEndian.Uint32(b[2:]),
		}
		if err := c.out.set(s); err != nil {
			return err
		}
	}
	c.out.settingsAck()
	if c.out.initialWindow == before {
		return nil
	}
	for _, st := range c.streams {
		if c.windowLocked(st) > math.MaxInt32 {
			return &connectionError{http2.ErrCodeFlowControl, "SETTINGS makes a window too large"}
		}
		st.wakeLocked()
	}
	return nil
}

// set applies a setting of the client.
func (o *out) set(s http2.Setting) error {
	if err := s.Valid(); err != nil {
		code, ok := err.(http2.ConnectionError)
		if !ok {
			code = http2.ConnectionError(http2.ErrCodeProtocol)
		}
		return &connectionError{http2.ErrCode(code), s.String() + " is not allowed"}
	}
	switch s.ID {
	case http2.SettingInitialWindowSize:
		o.initialWindow = int64(s.Val)
	case http2.SettingMaxFrameSize:
		o.frameBytesMax = int(min(s.Val, frameBytesMax))
	case http2.SettingMaxHeaderListSize:
		o.headerBytesMax = int64(s.Val)
	case http2.SettingHeaderTableSize:
		// A smaller HPACK table must be acknowledged, although responses don't use it.
		o.shrinkTable = o.shrinkTable || s.Val < headerTableBytes
	}
	return nil
}

// handleWindowUpdate enlarges the window of a stream or of the connection.
func (c *conn) handleWindowUpdate(id, bytes uint32) error {
	if err := c.checkIdle(id); err != nil {
		return err
	}
	switch {
	case bytes == 0 && id == 0:
		return &connectionError{http2.ErrCodeProtocol, "a window grows by nothing"}
	case bytes == 0:
		c.resetStream(id, http2.ErrCodeProtocol)
		return nil
	case id == 0:
		return c.growConnWindow(bytes)
	}
	c.mu.Lock()
	st, tooMuch := c.streams[id], false
	if st != nil {
		st.window += int64(bytes)
		tooMuch = c.windowLocked(st) > math.MaxInt32
		st.wakeLocked()
	}
	c.mu.Unlock()
	if tooMuch {
		c.resetStream(id, http2.ErrCodeFlowControl)
	}
	return nil
}

func (c *conn) growConnWindow(bytes uint32) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.out.window += int64(bytes); c.out.window > math.MaxInt32 {
		return &connectionError{http2.ErrCodeFlowControl, "the connection's window is too large"}
	}
	c.out.wakeNext()
	return nil
}

// checkIdle returns an error for a stream that was never opened.
func (c *conn) checkIdle(id uint32) error {
	if id != 0 && (id > c.in.lastID || id%2 == 0) {
		return &connectionError{http2.ErrCodeProtocol, "a frame of a stream that was never begun"}
	}
	return nil
}

// handleReset ends a call that the client has cancelled.
func (c *conn) handleReset(id uint32) error {
	if err := c.checkIdle(id); err != nil {
		return err
	}
	c.removeStream(id)
	return nil
}

// resetStream sends RST_STREAM, and ends the call if it is still open.
func (c *conn) resetStream(id uint32, code http2.ErrCode) {
	c.mu.Lock()
	c.out.reset(id, code)
	c.mu.Unlock()
	c.removeStream(id)
}

// removeStream removes a stream, if it is open, and cancels its call.
func (c *conn) removeStream(id uint32) {
	if c.in.lastUnary != nil && c.in.lastUnary.id == id {
		c.in.lastUnary = nil
	}
	c.mu.Lock()
	st := c.streams[id]
	if st != nil {
		c.forgetLocked(st)
		if st.handler.hasStarted() {
			st.abandoned = true
			c.abandoned++
		}
		c.closeIfDoneLocked()
	}
	c.mu.Unlock()
	if st != nil {
		st.cancel(context.Canceled)
		st.cancelBeforeStart(codes.Canceled)
	}
}
