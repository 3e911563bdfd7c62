package etcdapi

import (
	"context"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// Replies encode the store's responses directly, without building etcd's message. The
// bytes are the same, with the fields in the order of their numbers.

// Protobuf field numbers.
const (
	rangeKVs   protowire.Number = 2
	rangeMore  protowire.Number = 3
	rangeCount protowire.Number = 4

	putPrev protowire.Number = 2

	deleteCount protowire.Number = 2
	deletePrev  protowire.Number = 3

	streamRange protowire.Number = 1
)

// replyHeader is the header of a response. It also serves as the reply for responses that
// have no other fields.
type replyHeader struct {
	standing kv.Standing
	revision kv.Revision
}

// replyHeader returns the header of a response at a revision.
func (a *API) replyHeader(ctx context.Context, rev kv.Revision) replyHeader {
	return replyHeader{standing: a.standing(ctx), revision: rev}
}

// append implements reply.
func (h replyHeader) append(b []byte) []byte {
	s := &h.standing
	b, at := beginMessage(b, responseHeader)
	b = appendVarintField(b, headerCluster, uint64(s.Cluster))
	b = appendVarintField(b, headerMember, uint64(s.Node))
	b = appendVarintField(b, headerRevision, uint64(h.revision))
	b = appendVarintField(b, headerTerm, s.Term)
	return endMessage(b, at)
}

// rangeReply is a RangeResponse.
type rangeReply struct {
	replyHeader
	read kv.RangeResponse
}

// append implements reply.
func (r *rangeReply) append(b []byte) []byte {
	return appendRead(r.replyHeader.append(b), &r.read)
}

// EncodedBytesMax implements grpcserver.Sized.
func (r *rangeReply) EncodedBytesMax() int { return readBytesMax(&r.read) }

// longValueBytes is the size at which referencing a value beats copying it.
const longValueBytes = 2 << 10

// hasLongValues reports whether the first value is long, and so is the average pair.
func (r *rangeReply) hasLongValues() bool {
	kvs := r.read.KVs
	return len(kvs) > 0 && len(kvs[0].Value) >= longValueBytes &&
		r.read.Size() >= len(kvs)*longValueBytes
}

// appendWithoutValues is like append, but omits the values and returns them as inserts.
func (r *rangeReply) appendWithoutValues(b []byte) ([]byte, []grpcserver.Insert) {
	b = r.replyHeader.append(b)
	b = slices.Grow(b, len(r.read.KVs)*(pairBytesMax+len(r.read.KVs[0].Key)))
	values := make([]grpcserver.Insert, 0, len(r.read.KVs))
	for i := range r.read.KVs {
		v := &r.read.KVs[i]
		b = appendBeforeValue(b, rangeKVs, v)
		values = append(values, grpcserver.Insert{At: len(b), Bytes: v.Value})
		b = appendAfterValue(b, v)
	}
	return appendMoreAndCount(b, &r.read), values
}

// readBytesMax returns an upper bound on the encoded size of a range response.
func readBytesMax(read *kv.RangeResponse) int {
	return keyValuesBytesMax(read.KVs) + replyHeaderBytes
}

const (
	// pairBytesMax bounds the encoding overhead of a key-value pair.
	pairBytesMax = 60
	// replyHeaderBytes bounds the size of a reply without its pairs.
	replyHeaderBytes = 128
)

// appendRead appends a RangeResponse without the header.
func appendRead(b []byte, read *kv.RangeResponse) []byte {
	return appendMoreAndCount(appendKeyValues(b, rangeKVs, read.KVs), read)
}

func appendMoreAndCount(b []byte, read *kv.RangeResponse) []byte {
	if read.More {
		b = appendVarintField(b, rangeMore, 1)
	}
	return appendVarintField(b, rangeCount, uint64(read.Count))
}

// putReply is a PutResponse.
type putReply struct {
	replyHeader
	prev *kv.KeyValue
}

// append implements reply.
func (r *putReply) append(b []byte) []byte {
	b = r.replyHeader.append(b)
	if r.prev != nil {
		b = appendKeyValue(b, putPrev, r.prev)
	}
	return b
}

// deleteReply is a DeleteRangeResponse.
type deleteReply struct {
	replyHeader
	deleted kv.DeleteResponse
}

// append implements reply.
func (r *deleteReply) append(b []byte) []byte {
	b = appendVarintField(r.replyHeader.append(b), deleteCount, uint64(r.deleted.Deleted))
	return appendKeyValues(b, deletePrev, r.deleted.Prev)
}

// chunkReply is a RangeStreamResponse.
type chunkReply struct {
	// header is nil in all chunks but the last.
	header *replyHeader
	read   kv.RangeResponse
}

// append implements reply.
func (r *chunkReply) append(b []byte) []byte {
	b, at := beginMessage(b, streamRange)
	if r.header != nil {
		b = r.header.append(b)
	}
	return endMessage(appendRead(b, &r.read), at)
}

// EncodedBytesMax implements grpcserver.Sized.
func (r *chunkReply) EncodedBytesMax() int { return readBytesMax(&r.read) }

func appendKeyValues(b []byte, field protowire.Number, kvs []kv.KeyValue) []byte {
	if len(kvs) > 1 {
		b = slices.Grow(b, keyValuesBytesMax(kvs))
	}
	for i := range kvs {
		b = appendKeyValue(b, field, &kvs[i])
	}
	return b
}

// keyValuesBytesMax returns a cheap upper bound on keyValuesSize.
func keyValuesBytesMax(kvs []kv.KeyValue) int {
	size := pairBytesMax * len(kvs)
	for i := range kvs {
		size += len(kvs[i].Key) + len(kvs[i].Value)
	}
	return size
}

// keyValuesSize returns the encoded size of versions in a response.
func keyValuesSize(kvs []kv.KeyValue) int {
	size := 0
	for i := range kvs {
		size += protowire.SizeTag(rangeKVs) + protowire.SizeBytes(keyValueSize(&kvs[i]))
	}
	return size
}

// beginMessage starts a nested message, which endMessage ends. It reserves one byte for
// the size of the message. at is for endMessage.
func beginMessage(b []byte, field protowire.Number) (_ []byte, at int) {
	b = append(protowire.AppendTag(b, field, protowire.BytesType), 0)
	return b, len(b)
}

// endMessage writes the size of the nested message.
func endMessage(b []byte, at int) []byte {
	size := uint64(len(b) - at)
	if more := protowire.SizeVarint(size) - 1; more > 0 {
		b = append(b, make([]byte, more)...)
		copy(b[at+more:], b[at:])
	}
	protowire.AppendVarint(b[:at-1], size)
	return b
}
