package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// RecordRequest asks the system shard for a record of the cluster, or to replace it.
type RecordRequest struct {
	Name kv.RecordName
	// Version is the sender's version, and the version to replace.
	Version uint64
	Replace bool
	Data    []byte
	// Append, with Replace, keeps the record's data before Data. It needs feature.FormatAppends.
	Append bool
}

// Once reports whether the request must not be sent twice: the second time, Version would
// no longer be the current one. It is false for nil.
func (q *RecordRequest) Once() bool { return q != nil && q.Replace }

const (
	recordRequestName    = 1<<2 | kindUint
	recordRequestVersion = 2<<2 | kindUint
	recordRequestReplace = 3<<2 | kindUint
	recordRequestData    = 4<<2 | kindBytes
	recordRequestAppend  = 5<<2 | kindUint

	recordVersion = 1<<2 | kindUint
	recordData    = 2<<2 | kindBytes
	recordIsTail  = 3<<2 | kindUint
)

func appendRecordRequest(buf []byte, q *RecordRequest) []byte {
	buf = appendUint(buf, recordRequestName, uint64(q.Name))
	buf = appendUint(buf, recordRequestVersion, q.Version)
	buf = appendBool(buf, recordRequestReplace, q.Replace)
	buf = appendBytes(buf, recordRequestData, q.Data)
	buf = appendBool(buf, recordRequestAppend, q.Append)
	return appendEnd(buf)
}

func (r *reader) recordRequest() *RecordRequest {
	out := new(RecordRequest)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case recordRequestName:
			out.Name = kv.RecordName(r.uintMax(math.MaxUint8))
		case recordRequestVersion:
			out.Version = r.uint()
		case recordRequestReplace:
			out.Replace = r.bool()
		case recordRequestAppend:
			out.Append = r.bool()
		case recordRequestData:
			out.Data = r.bytes()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendRecord(buf []byte, p *kv.Record) []byte {
	buf = appendUint(buf, recordVersion, p.Version)
	buf = appendBytes(buf, recordData, p.Data)
	buf = appendBool(buf, recordIsTail, p.IsTail)
	return appendEnd(buf)
}

func (r *reader) record() *kv.Record {
	out := new(kv.Record)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case recordVersion:
			out.Version = r.uint()
		case recordIsTail:
			out.IsTail = r.bool()
		case recordData:
			out.Data = r.bytes()
		default:
			r.skip(tag)
		}
	}
	return out
}
