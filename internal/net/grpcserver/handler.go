package grpcserver

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// serverStream is the grpc.ServerStream of a stream's handler.
type serverStream struct{ *stream }

var _ grpc.ServerStream = serverStream{}

// serveStream runs the handler of a stream.
func (st *stream) serveStream() {
	defer st.dropMessages()
	if !st.awaitOpen() {
		return
	}
	m := st.method
	st.finish(statusOf(m.stream.Handler(m.impl, serverStream{st})))
}

var errHeaderSent = errors.New("grpcserver: the header was sent already")

// SetHeader implements grpc.ServerStream.
func (s serverStream) SetHeader(md metadata.MD) error {
	if s.isHeaderSent() {
		return errHeaderSent
	}
	s.header = metadata.Join(s.header, md)
	return nil
}

// SendHeader implements grpc.ServerStream.
func (s serverStream) SendHeader(md metadata.MD) error {
	if err := s.SetHeader(md); err != nil {
		return err
	}
	c := s.conn
	c.mu.Lock()
	c.sendHeaderLocked(s.stream)
	c.flushSoonLocked()
	return nil
}

func (s serverStream) isHeaderSent() bool {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.headerSent
}

// SetTrailer implements grpc.ServerStream.
func (s serverStream) SetTrailer(md metadata.MD) {
	s.trailer = metadata.Join(s.trailer, md)
}

// Context implements grpc.ServerStream.
func (s serverStream) Context() context.Context { return s.stream }

// Batch is a list of messages for one SendMsg. They are sent one after the other and
// written to the socket together, which costs less than a SendMsg for each.
type Batch []any

// SendMsg implements grpc.ServerStream. The message may be a *Batch or a *Long.
func (s serverStream) SendMsg(message any) error {
	if long, ok := message.(*Long); ok {
		return s.sendLong(long)
	}
	out := newBuffer()
	defer out.release()
	if err := s.conn.server.encode(out, message); err != nil {
		return err
	}
	return s.send(out.bytes)
}

// send sends encoded messages, or a part of one.
func (st *stream) send(encoded []byte) error {
	c := st.conn
	c.mu.Lock()
	c.sendHeaderLocked(st)
	err := c.sendLocked(st, newPieces(encoded, nil))
	st.stopStallTimerLocked()
	c.flushSoonLocked()
	if err != nil {
		return status.FromContextError(err).Err()
	}
	return nil
}

// RecvMsg implements grpc.ServerStream.
func (s serverStream) RecvMsg(message any) error {
	next, err := s.nextMessage()
	if err != nil {
		return err
	}
	if cap(next.bytes) > smallBytes { // others are not from a pool
		defer next.release()
	}
	data, err := s.decompress(next)
	if err != nil {
		return err
	}
	if err := s.conn.server.opts.Codec.Unmarshal(data, message); err != nil {
		return status.Errorf(codes.Internal, "grpc: failed to unmarshal the received message: %v",
			err)
	}
	return nil
}
