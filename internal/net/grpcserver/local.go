package grpcserver

import (
	"context"
	"errors"
	"iter"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// Client is the other end of a call that has come by another protocol. A stream's handler may use
// it from other goroutines, and after Call has returned.
type Client interface {
	// Receive returns the next encoded request, or io.EOF. The caller does not keep it.
	Receive() ([]byte, error)
	// Send sends an encoded response of a size. Each part is valid only until the next.
	Send(size int, nextPart func() ([]byte, bool)) error
	// Flush follows the responses of a stream that are ready together.
	Flush() error
}

// Call runs the method with a path such as "/etcdserverpb.KV/Put", and returns its status. The call
// is admitted like any other, but a unary one gives back its Slot before it sends its response.
//
// ctx has the incoming metadata and the values of the client's connection. The caller must end it
// afterwards. Call does not wait for Options.Opened, and Stop neither ends it nor waits for it.
func (s *Server) Call(ctx context.Context, path string, client Client) error {
	m := s.methods[path]
	if m == nil {
		return status.Error(codes.Unimplemented, s.unimplemented(path))
	}
	c := &localCall{server: s, ctx: ctx, client: client}
	if s.opts.Admitter != nil {
		md, _ := metadata.FromIncomingContext(ctx)
		slot, err := s.opts.Admitter.Admit(ctx, path, md)
		if refusal, ok := errors.AsType[ConnRefusedError](err); ok {
			return status.Error(codes.Unavailable, refusal.Error())
		} else if err != nil {
			return err
		}
		c.slot = slot
	}
	if m.stream != nil {
		return c.end(m.stream.Handler(m.impl, c))
	}
	response, err := c.handle(m)
	if err := c.end(err); err != nil {
		return err
	}
	return c.send(response)
}

// localCall is a Call in progress, and the grpc.ServerStream of its handler.
type localCall struct {
	admission
	server *Server
	ctx    context.Context
	client Client
}

var _ grpc.ServerStream = (*localCall)(nil)

// handle runs the handler of a unary call.
func (c *localCall) handle(m *method) (response any, err error) {
	request, err := c.receive()
	if err == nil && c.slot != nil {
		err = c.slot.Reserve(len(request))
	}
	if err != nil {
		return nil, err
	}
	c.bytes = len(request)
	ctx := context.WithValue(c.ctx, admissionKey{}, &c.admission)
	return m.unary.Handler(m.impl, ctx, func(into any) error {
		return c.server.unmarshal(request, into)
	}, nil)
}

// end ends the call with the error of its handler, and returns that as a status.
func (c *localCall) end(err error) error {
	st := statusOf(err)
	if c.measurement != nil {
		c.measurement.End()
	}
	if c.slot != nil {
		c.slot.Release(c.bytes, st.Code())
	}
	return st.Err()
}

func (c *localCall) receive() ([]byte, error) {
	request, err := c.client.Receive()
	if err != nil {
		return nil, err
	}
	return request, c.server.checkSize(len(request))
}

// RecvMsg implements grpc.ServerStream.
func (c *localCall) RecvMsg(message any) error {
	request, err := c.receive()
	if err != nil {
		return err
	}
	return c.server.unmarshal(request, message)
}

// SendMsg implements grpc.ServerStream. The message may be a *Batch or a *Long.
func (c *localCall) SendMsg(message any) error {
	if err := c.send(message); err != nil {
		return err
	}
	return c.client.Flush()
}

func (c *localCall) send(message any) error {
	switch m := message.(type) {
	case *Long:
		next, stop := iter.Pull(m.Parts)
		defer stop()
		return c.client.Send(m.Size, next)
	case *Batch:
		for _, one := range *m {
			if err := c.send(one); err != nil {
				return err
			}
		}
		return nil
	}
	out := newBuffer()
	defer out.release()
	encoded, err := c.server.encodeResponse(out, message)
	if err != nil {
		return err
	}
	encoded.at, encoded.left = messageHeadBytes, encoded.left-messageHeadBytes
	return c.client.Send(encoded.left, func() ([]byte, bool) {
		part := encoded.next(encoded.left)
		return part, len(part) > 0
	})
}

// Context implements grpc.ServerStream.
func (c *localCall) Context() context.Context { return c.ctx }

// SetHeader implements grpc.ServerStream. A Client gets no metadata.
func (*localCall) SetHeader(metadata.MD) error { return nil }

// SendHeader implements grpc.ServerStream.
func (*localCall) SendHeader(metadata.MD) error { return nil }

// SetTrailer implements grpc.ServerStream.
func (*localCall) SetTrailer(metadata.MD) {}
