package gateway

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/miruvor/miruvor/internal/admission"
)

const (
	// A message exists as bytes, decoded, and twice as JSON.
	messageCopies = 4
	// A message of up to shortMessageBytes is not recorded: the limit of connections bounds these.
	shortMessageBytes = 8 << 10
)

// memory records the messages that the gateway has received and not sent on. The gRPC server has
// released them by then. They can't be refused, but the caller's next ones wait.
type memory struct{ ledger *admission.Ledger }

func memoryOf(message any) int64 {
	if m, ok := message.(proto.Message); ok {
		if size := proto.Size(m); size > shortMessageBytes {
			return messageCopies * int64(size)
		}
	}
	return 0
}

// unary is a grpc.UnaryClientInterceptor.
func (m memory) unary(
	ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, opts ...grpc.CallOption,
) error {
	err := invoke(ctx, method, req, reply, conn, opts...)
	if bytes := memoryOf(reply); bytes > 0 {
		resource := admission.Answers
		if bytes > m.ledger.Size(resource)/4 {
			resource = admission.LongAnswers
		}
		held := m.ledger.Open(ctx, resource)
		held.Set(bytes)
		held.ReleaseAfter(ctx)
	}
	return err
}

// stream is a grpc.StreamClientInterceptor.
func (m memory) stream(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	inner, err := open(ctx, desc, conn, method, opts...)
	if err != nil {
		return nil, err
	}
	s := &countedStream{inner, ctx, m.ledger.Open(ctx, admission.Events)}
	s.held.ReleaseAfter(ctx)
	return s, nil
}

// countedStream holds each message until the next is asked for, or its request ends.
type countedStream struct {
	grpc.ClientStream
	request context.Context
	held    *admission.Hold
}

// RecvMsg implements grpc.ClientStream.
func (s *countedStream) RecvMsg(message any) error {
	s.held.Release()
	err := s.ClientStream.RecvMsg(message)
	if s.held.Set(memoryOf(message)); s.request.Err() != nil {
		s.held.Release()
	}
	return err
}
