package etcdapi

import (
	"sync/atomic"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// codec is the protobuf codec with fast paths for the most frequent messages.
type codec struct {
	grpcserver.ProtoCodec
	// traffic counts the bytes, unless it is nil.
	traffic *traffic
}

// traffic counts the bytes of messages from clients and to them.
type traffic struct{ received, sent atomic.Int64 }

// reply is a response that encodes itself.
type reply interface {
	// append appends the response, encoded as etcd's message.
	append(b []byte) []byte
}

// Append implements grpcserver.Codec.
func (c codec) Append(b []byte, message any) (all []byte, err error) {
	if m, ok := message.(reply); ok {
		all = m.append(b)
	} else {
		all, err = c.ProtoCodec.Append(b, message)
	}
	if c.traffic != nil {
		c.traffic.sent.Add(int64(len(all) - len(b)))
	}
	return all, err
}

// AppendWithout implements grpcserver.InsertCodec, for ranges with long values.
func (c codec) AppendWithout(b []byte, message any) ([]byte, []grpcserver.Insert) {
	m, ok := message.(*rangeReply)
	if !ok || !m.hasLongValues() {
		return b, nil
	}
	all, inserts := m.appendWithoutValues(b)
	if c.traffic != nil {
		sent := len(all) - len(b)
		for _, in := range inserts {
			sent += len(in.Bytes)
		}
		c.traffic.sent.Add(int64(sent))
	}
	return all, inserts
}

// Unmarshal implements grpcserver.Codec. If the fast path meets an unknown field,
// protobuf decodes the whole message.
func (c codec) Unmarshal(data []byte, message any) error {
	if c.traffic != nil {
		c.traffic.received.Add(int64(len(data)))
	}
	if t, ok := message.(*countedTxn); ok {
		if !t.admit(data) {
			return nil
		}
		message = &t.request
	}
	known := false
	switch m := message.(type) {
	case *pb.RangeRequest:
		known = decodeRange(copyMessage(data), m)
	case *pb.PutRequest:
		known = decodePut(copyMessage(data), m)
	case *pb.TxnRequest:
		known = decodeTxn(copyMessage(data), m)
	}
	if known {
		return nil
	}
	return c.ProtoCodec.Unmarshal(data, message)
}

// copyMessage copies data with one spare byte of capacity, so that keyRange can append to
// the last key in place.
func copyMessage(data []byte) []byte {
	return append(make([]byte, 0, len(data)+1), data...)
}
