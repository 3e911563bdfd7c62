package grpcserver

import (
	"fmt"

	"google.golang.org/protobuf/proto"
)

// Codec encodes and decodes messages. It has to be safe for concurrent use.
type Codec interface {
	// Append appends the encoding of a message to b.
	Append(b []byte, message any) ([]byte, error)
	// Unmarshal decodes data, which it must not keep, into a message.
	Unmarshal(data []byte, message any) error
}

// Sized is a message that knows about how long its encoding is. If it is long, that saves
// copies and garbage.
type Sized interface {
	// EncodedBytesMax returns the length of the encoding, or a little more.
	EncodedBytesMax() int
}

// InsertCodec is a Codec that can leave the long fields of a unary call's response where they
// are. They are then copied only once, into frames, and must not change meanwhile.
type InsertCodec interface {
	// AppendWithout is Append, without the inserts that it returns. Their places count from
	// the start of b. If it returns none, it has appended nothing.
	AppendWithout(b []byte, message any) ([]byte, []Insert)
}

// ProtoCodec encodes generated protobuf messages.
type ProtoCodec struct{}

// Append implements Codec.
func (ProtoCodec) Append(b []byte, message any) ([]byte, error) {
	m, ok := message.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is no protobuf message", message)
	}
	return proto.MarshalOptions{}.MarshalAppend(b, m)
}

// Unmarshal implements Codec.
func (ProtoCodec) Unmarshal(data []byte, message any) error {
	m, ok := message.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is no protobuf message", message)
	}
	return proto.Unmarshal(data, m)
}
