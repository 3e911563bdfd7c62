package etcdapi

import (
	"iter"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// Numbers of fields in etcd's messages.
const (
	headerCluster  protowire.Number = 1
	headerMember   protowire.Number = 2
	headerRevision protowire.Number = 3
	headerTerm     protowire.Number = 4

	responseHeader   protowire.Number = 1
	responseWatch    protowire.Number = 2
	responseFragment protowire.Number = 7
	responseEvent    protowire.Number = 11

	eventType protowire.Number = 1
	eventKV   protowire.Number = 2
	eventPrev protowire.Number = 3

	kvKey     protowire.Number = 1
	kvCreate  protowire.Number = 2
	kvMod     protowire.Number = 3
	kvVersion protowire.Number = 4
	kvValue   protowire.Number = 5
	kvLease   protowire.Number = 6
)

// eventDeletion is mvccpb.DELETE. A put is 0, which is left out.
const eventDeletion = 1

// eventsMessage is a WatchResponse with events.
type eventsMessage struct {
	standing kv.Standing
	revision kv.Revision
	id       int64
	// more is true if another part of the response follows.
	more bool
	// events are encoded. Those in plain follow them.
	events []byte
	plain  []kv.Event
}

// fragmentMarkBytes is the encoded size of more.
const fragmentMarkBytes = 2

// append appends the message.
func (m *eventsMessage) append(b []byte) []byte {
	st := &m.standing
	b = protowire.AppendTag(b, responseHeader, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(m.headerSize()))
	b = appendVarintField(b, headerCluster, uint64(st.Cluster))
	b = appendVarintField(b, headerMember, uint64(st.Node))
	b = appendVarintField(b, headerRevision, uint64(m.revision))
	b = appendVarintField(b, headerTerm, st.Term)
	b = appendVarintField(b, responseWatch, uint64(m.id))
	if m.more {
		b = appendVarintField(b, responseFragment, 1)
	}
	return appendEvents(append(b, m.events...), m.plain)
}

func (m *eventsMessage) headerSize() int {
	st := &m.standing
	return varintFieldSize(headerCluster, uint64(st.Cluster)) +
		varintFieldSize(headerMember, uint64(st.Node)) +
		varintFieldSize(headerRevision, uint64(m.revision)) +
		varintFieldSize(headerTerm, st.Term)
}

// size returns the encoded size.
func (m *eventsMessage) size() int {
	size := protowire.SizeTag(responseHeader) + protowire.SizeBytes(m.headerSize()) +
		varintFieldSize(responseWatch, uint64(m.id)) + len(m.events) + eventsSize(m.plain)
	if m.more {
		size += fragmentMarkBytes
	}
	return size
}

// fragments splits events for messages below bytesMax, and yields each message, which has no
// events yet, with its part. A single event that is larger has its own. All messages but the last
// have more set.
func (m *eventsMessage) fragments(
	events []kv.Event, bytesMax int,
) iter.Seq2[eventsMessage, []kv.Event] {
	part := *m
	part.more = true
	head := part.size()
	return func(yield func(eventsMessage, []kv.Event) bool) {
		if m.size()+eventsSize(events) < bytesMax {
			yield(*m, events)
			return
		}
		for len(events) > 0 {
			n, size := 0, 0
			for n < len(events) {
				next := eventFieldSize(&events[n])
				if n > 0 && head+size+next >= bytesMax {
					break
				}
				n, size = n+1, size+next
			}
			if part.more = n < len(events); !yield(part, events[:n]) {
				return
			}
			events = events[n:]
		}
	}
}

// longPartBytes is the size at which a part of a long message is sent.
const longPartBytes = 64 << 10

// long returns the message, which has no events yet, with events that are encoded as it is sent.
// If complete fails, the message ends early. The client then resumes its watches, and learns of a
// reason that lasts.
func (m *eventsMessage) long(
	events []kv.Event, complete func(*kv.Event) (*kv.Event, error),
) *grpcserver.Long {
	parts := func(yield func([]byte) bool) {
		b := m.append(nil)
		for i := range events {
			if len(b) >= longPartBytes {
				if !yield(b) {
					return
				}
				b = b[:0]
			}
			e := &events[i]
			if e.Omitted > 0 {
				var err error
				if e, err = complete(e); err != nil {
					return
				}
			}
			b = appendEvent(b, e)
		}
		yield(b)
	}
	return &grpcserver.Long{Size: m.size() + eventsSize(events), Parts: parts}
}

// appendEvents appends events as fields of a WatchResponse.
func appendEvents(b []byte, events []kv.Event) []byte {
	for i := range events {
		b = appendEvent(b, &events[i])
	}
	return b
}

// eventsSize returns the size of what appendEvents appends.
func eventsSize(events []kv.Event) (size int) {
	for i := range events {
		size += eventFieldSize(&events[i])
	}
	return size
}

// eventFieldSize returns the encoded size of an event with its tag and length.
func eventFieldSize(e *kv.Event) int {
	return protowire.SizeTag(responseEvent) + protowire.SizeBytes(eventSize(e))
}

func eventSize(e *kv.Event) int {
	size := protowire.SizeTag(eventKV) + protowire.SizeBytes(keyValueSize(&e.KV))
	if e.Deleted {
		size += varintFieldSize(eventType, eventDeletion)
	}
	if e.Prev != nil {
		prev := keyValueSize(e.Prev)
		if e.Omitted > 0 {
			prev += protowire.SizeTag(kvValue) + protowire.SizeBytes(int(e.Omitted))
		}
		size += protowire.SizeTag(eventPrev) + protowire.SizeBytes(prev)
	}
	return size
}

func appendEvent(b []byte, e *kv.Event) []byte {
	b = protowire.AppendTag(b, responseEvent, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(eventSize(e)))
	if e.Deleted {
		b = appendVarintField(b, eventType, eventDeletion)
	}
	b = appendKeyValue(b, eventKV, &e.KV)
	if e.Prev != nil {
		b = appendKeyValue(b, eventPrev, e.Prev)
	}
	return b
}

func keyValueSize(v *kv.KeyValue) int {
	return bytesFieldSize(kvKey, v.Key) +
		varintFieldSize(kvCreate, uint64(v.CreateRevision)) +
		varintFieldSize(kvMod, uint64(v.ModRevision)) +
		varintFieldSize(kvVersion, uint64(v.Version)) +
		bytesFieldSize(kvValue, v.Value) +
		varintFieldSize(kvLease, uint64(v.Lease))
}

func appendKeyValue(b []byte, field protowire.Number, v *kv.KeyValue) []byte {
	return appendAfterValue(append(appendBeforeValue(b, field, v), v.Value...), v)
}

// appendBeforeValue appends the part of a version's field that precedes the bytes of its value.
func appendBeforeValue(b []byte, field protowire.Number, v *kv.KeyValue) []byte {
	b = protowire.AppendTag(b, field, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(keyValueSize(v)))
	b = appendBytesField(b, kvKey, v.Key)
	b = appendVarintField(b, kvCreate, uint64(v.CreateRevision))
	b = appendVarintField(b, kvMod, uint64(v.ModRevision))
	b = appendVarintField(b, kvVersion, uint64(v.Version))
	if len(v.Value) == 0 {
		return b
	}
	b = protowire.AppendTag(b, kvValue, protowire.BytesType)
	return protowire.AppendVarint(b, uint64(len(v.Value)))
}

func appendAfterValue(b []byte, v *kv.KeyValue) []byte {
	return appendVarintField(b, kvLease, uint64(v.Lease))
}

// appendVarintField appends a number, unless it is 0.
func appendVarintField(b []byte, field protowire.Number, n uint64) []byte {
	if n == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), n)
}

func varintFieldSize(field protowire.Number, n uint64) int {
	if n == 0 {
		return 0
	}
	return protowire.SizeTag(field) + protowire.SizeVarint(n)
}

// appendBytesField appends bytes, unless there are none.
func appendBytesField(b []byte, field protowire.Number, value []byte) []byte {
	if len(value) == 0 {
		return b
	}
	return protowire.AppendBytes(protowire.AppendTag(b, field, protowire.BytesType), value)
}

func bytesFieldSize(field protowire.Number, value []byte) int {
	if len(value) == 0 {
		return 0
	}
	return protowire.SizeTag(field) + protowire.SizeBytes(len(value))
}
