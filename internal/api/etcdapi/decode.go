package etcdapi

import (
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/encoding/protowire"
)

// Decoders for the messages of KV. The messages alias data. A decoder returns false if
// it meets an unknown or malformed field. Then the message is incomplete.

// fieldReader reads the fields of a message.
type fieldReader struct {
	data []byte
	// bad is set by a malformed field.
	bad bool
}

// next returns the tag of the next field: its number and type, as protobuf encodes
// them. It returns 0 at the end and after a malformed field.
func (f *fieldReader) next() uint64 {
	if f.bad || len(f.data) == 0 {
		return 0
	}
	tag := f.varint()
	f.bad = f.bad || tag == 0
	return tag
}

func (f *fieldReader) varint() uint64 {
	if len(f.data) > 0 && f.data[0] < 0x80 {
		v := uint64(f.data[0])
		f.data = f.data[1:]
		return v
	}
	v, n := protowire.ConsumeVarint(f.data)
	if n < 0 {
		f.bad = true
		return 0
	}
	f.data = f.data[n:]
	return v
}

func (f *fieldReader) int64() int64 { return int64(f.varint()) }
func (f *fieldReader) bool() bool   { return f.varint() != 0 }

// bytes reads a field of bytes, or a nested message. The last one keeps the capacity of
// data.
func (f *fieldReader) bytes() []byte {
	n := f.varint()
	if n > uint64(len(f.data)) {
		f.bad = true
		return nil
	}
	field := f.data[:n:n]
	if n == uint64(len(f.data)) {
		field = f.data
	}
	f.data = f.data[n:]
	return field
}

// In the decoders below, a tag is number<<3, plus 2 for bytes.
func decodeRange(data []byte, r *pb.RangeRequest) bool {
	f := fieldReader{data: data}
	for {
		switch f.next() {
		case 1<<3 | 2:
			r.Key = f.bytes()
		case 2<<3 | 2:
			r.RangeEnd = f.bytes()
		case 3 << 3:
			r.Limit = f.int64()
		case 4 << 3:
			r.Revision = f.int64()
		case 5 << 3:
			r.SortOrder = pb.RangeRequest_SortOrder(f.varint())
		case 6 << 3:
			r.SortTarget = pb.RangeRequest_SortTarget(f.varint())
		case 7 << 3:
			r.Serializable = f.bool()
		case 8 << 3:
			r.KeysOnly = f.bool()
		case 9 << 3:
			r.CountOnly = f.bool()
		case 10 << 3:
			r.MinModRevision = f.int64()
		case 11 << 3:
			r.MaxModRevision = f.int64()
		case 12 << 3:
			r.MinCreateRevision = f.int64()
		case 13 << 3:
			r.MaxCreateRevision = f.int64()
		case 0:
			return !f.bad
		default:
			return false
		}
	}
}

func decodePut(data []byte, r *pb.PutRequest) bool {
	f := fieldReader{data: data}
	for {
		switch f.next() {
		case 1<<3 | 2:
			r.Key = f.bytes()
		case 2<<3 | 2:
			r.Value = f.bytes()
		case 3 << 3:
			r.Lease = f.int64()
		case 4 << 3:
			r.PrevKv = f.bool()
		case 5 << 3:
			r.IgnoreValue = f.bool()
		case 6 << 3:
			r.IgnoreLease = f.bool()
		case 0:
			return !f.bad
		default:
			return false
		}
	}
}

func decodeDelete(data []byte, r *pb.DeleteRangeRequest) bool {
	f := fieldReader{data: data}
	for {
		switch f.next() {
		case 1<<3 | 2:
			r.Key = f.bytes()
		case 2<<3 | 2:
			r.RangeEnd = f.bytes()
		case 3 << 3:
			r.PrevKv = f.bool()
		case 0:
			return !f.bad
		default:
			return false
		}
	}
}

// decodeTxn decodes transactions without nested ones.
func decodeTxn(data []byte, r *pb.TxnRequest) bool {
	f := fieldReader{data: data}
	for {
		known := true
		switch f.next() {
		case 1<<3 | 2:
			c := new(pb.Compare)
			known = decodeCompare(f.bytes(), c)
			r.Compare = append(r.Compare, c)
		case 2<<3 | 2:
			op := decodeOp(f.bytes())
			known = op != nil
			r.Success = append(r.Success, op)
		case 3<<3 | 2:
			op := decodeOp(f.bytes())
			known = op != nil
			r.Failure = append(r.Failure, op)
		case 0:
			return !f.bad
		default:
			return false
		}
		if !known {
			return false
		}
	}
}

func decodeCompare(data []byte, c *pb.Compare) bool {
	f := fieldReader{data: data}
	for {
		switch f.next() {
		case 1 << 3:
			c.Result = pb.Compare_CompareResult(f.varint())
		case 2 << 3:
			c.Target = pb.Compare_CompareTarget(f.varint())
		case 3<<3 | 2:
			c.Key = f.bytes()
		case 4 << 3:
			c.TargetUnion = &pb.Compare_Version{Version: f.int64()}
		case 5 << 3:
			c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: f.int64()}
		case 6 << 3:
			c.TargetUnion = &pb.Compare_ModRevision{ModRevision: f.int64()}
		case 7<<3 | 2:
			c.TargetUnion = &pb.Compare_Value{Value: f.bytes()}
		case 8 << 3:
			c.TargetUnion = &pb.Compare_Lease{Lease: f.int64()}
		case 64<<3 | 2:
			c.RangeEnd = f.bytes()
		case 0:
			return !f.bad
		default:
			return false
		}
	}
}

// decodeOp decodes an operation with one request that is not a transaction. It returns
// nil for all others.
func decodeOp(data []byte) *pb.RequestOp {
	f := fieldReader{data: data}
	var (
		op    *pb.RequestOp
		known bool
	)
	switch f.next() {
	case 1<<3 | 2:
		op, known = decodeRangeOp(f.bytes())
	case 2<<3 | 2:
		op, known = decodePutOp(f.bytes())
	case 3<<3 | 2:
		op, known = decodeDeleteOp(f.bytes())
	}
	if !known || f.bad || len(f.data) > 0 {
		return nil
	}
	return op
}

// Operation, wrapper and request are allocated together.

func decodeRangeOp(data []byte) (*pb.RequestOp, bool) {
	var o struct {
		op      pb.RequestOp
		wrapper pb.RequestOp_RequestRange
		request pb.RangeRequest
	}
	o.wrapper.RequestRange = &o.request
	o.op.Request = &o.wrapper
	return &o.op, decodeRange(data, &o.request)
}

func decodePutOp(data []byte) (*pb.RequestOp, bool) {
	var o struct {
		op      pb.RequestOp
		wrapper pb.RequestOp_RequestPut
		request pb.PutRequest
	}
	o.wrapper.RequestPut = &o.request
	o.op.Request = &o.wrapper
	return &o.op, decodePut(data, &o.request)
}

func decodeDeleteOp(data []byte) (*pb.RequestOp, bool) {
	var o struct {
		op      pb.RequestOp
		wrapper pb.RequestOp_RequestDeleteRange
		request pb.DeleteRangeRequest
	}
	o.wrapper.RequestDeleteRange = &o.request
	o.op.Request = &o.wrapper
	return &o.op, decodeDelete(data, &o.request)
}
