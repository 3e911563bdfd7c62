package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	pollEventsPoller   = 1<<2 | kindUint
	pollEventsAfter    = 2<<2 | kindUint
	pollEventsWant     = 3<<2 | kindUint
	pollEventsStart    = 4<<2 | kindBytes
	pollEventsEnd      = 5<<2 | kindBytes
	pollEventsPrevKV   = 6<<2 | kindUint
	pollEventsBytesMax = 7<<2 | kindUint
	pollEventsParts    = 8<<2 | kindUint
	pollEventsFrom     = 9<<2 | kindStruct
	pollEventsNeeded   = 10<<2 | kindList

	keyRangeStart = 1<<2 | kindBytes
	keyRangeEnd   = 2<<2 | kindBytes

	eventBatchUpTo      = 1<<2 | kindUint
	eventBatchEvents    = 2<<2 | kindList
	eventBatchCompacted = 3<<2 | kindUint
	eventBatchFrom      = 4<<2 | kindStruct
	eventBatchNext      = 5<<2 | kindStruct

	eventPositionRevision = 1<<2 | kindUint
	eventPositionSub      = 2<<2 | kindUint

	shardEventKV      = 1<<2 | kindStruct
	shardEventPrev    = 2<<2 | kindStruct
	shardEventDeleted = 3<<2 | kindUint
	shardEventSub     = 4<<2 | kindUint

	// The sizes of the shortest elements. An event always has its key-value.
	keyRangeSizeMin   = 1
	shardEventSizeMin = 2 + keyValueSizeMin

	closeRevision = 1<<2 | kindUint

	closedRevision = 1<<2 | kindUint
	closedIndex    = 2<<2 | kindUint
)

func appendPollEvents(buf []byte, q *PollEvents) []byte {
	buf = appendUint(buf, pollEventsPoller, q.Poller)
	buf = appendUint(buf, pollEventsAfter, uint64(q.After))
	buf = appendUint(buf, pollEventsWant, uint64(q.Want))
	buf = appendBytes(buf, pollEventsStart, q.Keys.Start)
	buf = appendBytes(buf, pollEventsEnd, q.Keys.End)
	buf = appendBool(buf, pollEventsPrevKV, q.PrevKV)
	buf = appendUint(buf, pollEventsBytesMax, uint64(q.BytesMax))
	buf = appendBool(buf, pollEventsParts, q.Parts)
	buf = appendEventPosition(buf, pollEventsFrom, q.From)
	buf = appendElements(buf, pollEventsNeeded, q.Needed, appendKeyRange)
	return appendEnd(buf)
}

func (r *reader) pollEvents() *PollEvents {
	out := new(PollEvents)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case pollEventsPoller:
			out.Poller = r.uint()
		case pollEventsAfter:
			out.After = kv.Revision(r.uint())
		case pollEventsWant:
			out.Want = kv.Revision(r.uint())
		case pollEventsStart:
			out.Keys.Start = r.bytes()
		case pollEventsEnd:
			out.Keys.End = r.bytes()
		case pollEventsPrevKV:
			out.PrevKV = r.bool()
		case pollEventsBytesMax:
			out.BytesMax = uint32(r.uintMax(math.MaxUint32))
		case pollEventsParts:
			out.Parts = r.bool()
		case pollEventsFrom:
			out.From = r.eventPosition()
		case pollEventsNeeded:
			out.Needed = elements(r, keyRangeSizeMin, (*reader).keyRange)
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendKeyRange(buf []byte, keys *kv.Range) []byte {
	buf = appendBytes(buf, keyRangeStart, keys.Start)
	buf = appendBytes(buf, keyRangeEnd, keys.End)
	return appendEnd(buf)
}

func (r *reader) keyRange(out *kv.Range) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case keyRangeStart:
			out.Start = r.bytes()
		case keyRangeEnd:
			out.End = r.bytes()
		default:
			r.skip(tag)
		}
	}
}

func appendEventBatch(buf []byte, p *EventBatch) []byte {
	buf = appendUint(buf, eventBatchUpTo, uint64(p.UpTo))
	buf = appendElements(buf, eventBatchEvents, p.Events, appendShardEvent)
	buf = appendUint(buf, eventBatchCompacted, uint64(p.Compacted))
	buf = appendEventPosition(buf, eventBatchFrom, p.From)
	buf = appendEventPosition(buf, eventBatchNext, p.Next)
	return appendEnd(buf)
}

func (r *reader) eventBatch() *EventBatch {
	out := new(EventBatch)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case eventBatchUpTo:
			out.UpTo = kv.Revision(r.uint())
		case eventBatchEvents:
			out.Events = elements(r, shardEventSizeMin, (*reader).shardEvent)
		case eventBatchCompacted:
			out.Compacted = kv.Revision(r.uint())
		case eventBatchFrom:
			out.From = r.eventPosition()
		case eventBatchNext:
			out.Next = r.eventPosition()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendShardEvent(buf []byte, e *ShardEvent) []byte {
	buf = appendKeyValue(append(buf, shardEventKV), &e.KV)
	if e.Prev != nil {
		buf = appendKeyValue(append(buf, shardEventPrev), e.Prev)
	}
	buf = appendBool(buf, shardEventDeleted, e.Deleted)
	buf = appendUint(buf, shardEventSub, uint64(e.Sub))
	return appendEnd(buf)
}

func (r *reader) shardEvent(out *ShardEvent) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case shardEventKV:
			r.keyValue(&out.KV)
		case shardEventPrev:
			out.Prev = new(kv.KeyValue)
			r.keyValue(out.Prev)
		case shardEventDeleted:
			out.Deleted = r.bool()
		case shardEventSub:
			out.Sub = uint32(r.uintMax(math.MaxUint32))
		default:
			r.skip(tag)
		}
	}
}

func appendClose(buf []byte, q *Close) []byte {
	return appendEnd(appendUint(buf, closeRevision, uint64(q.Revision)))
}

func (r *reader) close() *Close {
	out := new(Close)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case closeRevision:
			out.Revision = kv.Revision(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendClosed(buf []byte, p *Closed) []byte {
	buf = appendUint(buf, closedRevision, uint64(p.Revision))
	buf = appendUint(buf, closedIndex, p.Index)
	return appendEnd(buf)
}

func (r *reader) closed() *Closed {
	out := new(Closed)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case closedRevision:
			out.Revision = kv.Revision(r.uint())
		case closedIndex:
			out.Index = r.uint()
		default:
			r.skip(tag)
		}
	}
	return out
}

// appendEventPosition omits the zero position.
func appendEventPosition(buf []byte, tag byte, p EventPosition) []byte {
	if p == (EventPosition{}) {
		return buf
	}
	buf = appendUint(append(buf, tag), eventPositionRevision, uint64(p.Revision))
	buf = appendUint(buf, eventPositionSub, uint64(p.Sub))
	return appendEnd(buf)
}

func (r *reader) eventPosition() EventPosition {
	var out EventPosition
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case eventPositionRevision:
			out.Revision = kv.Revision(r.uint())
		case eventPositionSub:
			out.Sub = uint32(r.uintMax(math.MaxUint32))
		default:
			r.skip(tag)
		}
	}
	return out
}
