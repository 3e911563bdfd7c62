package grpcserver_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// The messages of a batch are received one by one, whatever their sizes.
func TestBatch(t *testing.T) {
	var batch grpcserver.Batch
	for _, size := range []int{0, 1, 300, 16 << 10, 70 << 10, 2} {
		batch = append(batch, wrapperspb.Bytes(bytes.Repeat([]byte{byte(size)}, size)))
	}
	_, cc := start(t, &echo{bidi: func(stream grpc.ServerStream) error {
		for range 3 {
			if err := stream.SendMsg(&batch); err != nil {
				return err
			}
		}
		return stream.SendMsg(&grpcserver.Batch{})
	}}, grpcserver.Options{})
	stream := chat(t, t.Context(), cc)
	for range 3 {
		for _, m := range batch {
			got := new(wrapperspb.BytesValue)
			if err := stream.RecvMsg(got); err != nil {
				t.Fatal(err)
			}
			if want := m.(*wrapperspb.BytesValue); !bytes.Equal(got.Value, want.Value) {
				t.Errorf("%d bytes arrive as %d", len(want.Value), len(got.Value))
			}
		}
	}
	if err := stream.RecvMsg(new(wrapperspb.BytesValue)); err == nil {
		t.Error("there is more than was sent")
	}
}

// A message of a batch that can't be encoded fails the batch.
func TestBatchRefused(t *testing.T) {
	sent := make(chan error, 1)
	_, cc := start(t, &echo{bidi: func(stream grpc.ServerStream) error {
		sent <- stream.SendMsg(&grpcserver.Batch{"no message"})
		return nil
	}}, grpcserver.Options{})
	stream := chat(t, t.Context(), cc)
	if err := <-sent; err == nil {
		t.Error("a string was sent")
	}
	if err := stream.RecvMsg(new(wrapperspb.BytesValue)); err == nil {
		t.Error("something arrived")
	}
}

// The parts of a long message are received as one message. One that no prefix can announce is
// refused, and the stream goes on.
func TestLongMessage(t *testing.T) {
	want := wrapperspb.Bytes(bytes.Repeat([]byte("long"), 100_000))
	encoded, err := proto.Marshal(want)
	if err != nil {
		t.Fatal(err)
	}
	long := &grpcserver.Long{Size: len(encoded), Parts: slices.Chunk(encoded, 70_001)}
	_, cc := start(t, &echo{bidi: func(stream grpc.ServerStream) error {
		err := stream.SendMsg(&grpcserver.Long{Size: 1 << 32})
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("4 GiB are sent with the error %v", err)
		}
		return errors.Join(stream.SendMsg(long), stream.SendMsg(long))
	}}, grpcserver.Options{})
	stream := chat(t, t.Context(), cc)
	for range 2 {
		got := new(wrapperspb.BytesValue)
		if err := stream.RecvMsg(got); err != nil || !proto.Equal(got, want) {
			t.Fatalf("%d bytes arrive as %d: %v", len(want.Value), len(got.Value), err)
		}
	}
}
