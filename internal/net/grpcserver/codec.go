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

// Sized is a message that can estimate its encoded size. For long messages that avoids
// copying and garbage.
type Sized interface {
	// EncodedBytesMax returns the length of the encoding, or a little more.
	EncodedBytesMax() int
}

// InsertCodec is a Codec that can reference the long fields of a unary response instead
// of copying them. They are copied only once, into frames, and must not change until
// then.
type InsertCodec interface {
	// AppendWithout is like Append, but omits long fields and returns them as inserts,
	// with offsets from the start of b. If it returns no inserts, it has appended
	// nothing.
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
