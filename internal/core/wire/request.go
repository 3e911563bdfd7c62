package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	requestID         = 1<<2 | kindUint
	requestShard      = 2<<2 | kindUint
	requestTxn        = 3<<2 | kindStruct
	requestRange      = 4<<2 | kindStruct
	requestOracle     = 5<<2 | kindStruct
	requestMap        = 6<<2 | kindStruct
	requestMultiRead  = 7<<2 | kindStruct
	requestSequence   = 28<<2 | kindStruct
	requestPrepare    = 8<<2 | kindStruct
	requestDecide     = 9<<2 | kindStruct
	requestResolve    = 10<<2 | kindStruct
	requestCheckTxn   = 11<<2 | kindStruct
	requestPollEvents = 12<<2 | kindStruct
	requestClose      = 13<<2 | kindStruct
	requestLease      = 14<<2 | kindStruct
	requestCompact    = 15<<2 | kindStruct
	requestAlarm      = 16<<2 | kindStruct
	requestRecord     = 17<<2 | kindStruct
	requestStatus     = 18<<2 | kindStruct
	requestMerge      = 19<<2 | kindStruct
	requestVersions   = 24<<2 | kindStruct
	requestFollow     = 22<<2 | kindStruct
	requestMapVersion = 29<<2 | kindUint
	requestFence      = 30<<2 | kindStruct
	requestCompare    = 31<<2 | kindStruct
	requestDeposit    = 32<<2 | kindStruct

	rangeAtRequest  = 1<<2 | kindStruct
	rangeAtAt       = 2<<2 | kindUint
	rangeAtIfClosed = 3<<2 | kindUint
	rangeAtLong     = 4<<2 | kindUint

	oracleRequestCount  = 1<<2 | kindUint
	oracleRequestBumpTo = 2<<2 | kindUint

	mapRequestNext         = 1<<2 | kindBytes
	mapRequestKnown        = 2<<2 | kindUint
	mapRequestLinearizable = 3<<2 | kindUint
	mapRequestAnnounce     = 4<<2 | kindUint
)

func appendRequest(buf []byte, q *Request) []byte {
	buf = appendUint(buf, requestID, q.ID)
	buf = appendUint(buf, requestShard, uint64(q.Shard))
	buf = appendUint(buf, requestMapVersion, q.MapVersion)
	switch {
	case q.Txn != nil:
		buf = appendTxn(append(buf, requestTxn), q.Txn)
	case q.Range != nil:
		buf = appendRangeAt(append(buf, requestRange), q.Range)
	case q.Oracle != nil:
		buf = appendUint(append(buf, requestOracle), oracleRequestCount, uint64(q.Oracle.Count))
		buf = appendUint(buf, oracleRequestBumpTo, uint64(q.Oracle.BumpTo))
		buf = appendEnd(buf)
	case q.Map != nil:
		buf = appendMapRequest(append(buf, requestMap), q.Map)
	case q.MultiRead != nil:
		buf = appendMultiRead(append(buf, requestMultiRead), q.MultiRead)
	case q.Deposit != nil:
		buf = appendDeposit(append(buf, requestDeposit), q.Deposit)
	case q.Sequence != nil:
		buf = appendSequence(append(buf, requestSequence), q.Sequence)
	case q.Prepare != nil:
		buf = appendPrepare(append(buf, requestPrepare), q.Prepare)
	case q.Decide != nil:
		buf = appendDecide(append(buf, requestDecide), q.Decide)
	case q.Resolve != nil:
		buf = appendResolve(append(buf, requestResolve), q.Resolve)
	case q.CheckTxn != nil:
		buf = appendCheckTxn(append(buf, requestCheckTxn), q.CheckTxn)
	case q.Merge != nil:
		buf = appendMerge(append(buf, requestMerge), q.Merge)
	case q.PollEvents != nil:
		buf = appendPollEvents(append(buf, requestPollEvents), q.PollEvents)
	case q.Close != nil:
		buf = appendClose(append(buf, requestClose), q.Close)
	case q.Lease != nil:
		buf = appendLease(append(buf, requestLease), q.Lease)
	case q.Versions != nil:
		buf = appendListVersions(append(buf, requestVersions), q.Versions)
	case q.Compact != nil:
		buf = appendCompact(append(buf, requestCompact), q.Compact)
	case q.Follow != nil:
		buf = appendFollow(append(buf, requestFollow), q.Follow)
	case q.Compare != nil:
		buf = appendComparison(append(buf, requestCompare), q.Compare)
	case q.Fence != nil:
		buf = appendFence(append(buf, requestFence), q.Fence)
	case q.Alarm != nil:
		buf = appendAlarmRequest(append(buf, requestAlarm), q.Alarm)
	case q.Record != nil:
		buf = appendRecordRequest(append(buf, requestRecord), q.Record)
	case q.Status != nil:
		buf = appendStatus(append(buf, requestStatus), q.Status.Topic, q.Status.Query)
	}
	return appendEnd(buf)
}

// request reads a Request. If its kind is unknown, only the ID and shard are set, so
// that it can still be answered.
func (r *reader) request(out *Request) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case requestID:
			out.ID = r.uint()
		case requestShard:
			out.Shard = kv.ShardID(r.uintMax(math.MaxUint32))
		case requestMapVersion:
			out.MapVersion = r.uint()
		case requestTxn:
			out.Txn = r.txn()
		case requestRange:
			out.Range = r.rangeAt()
		case requestOracle:
			out.Oracle = r.oracleRequest()
		case requestMap:
			out.Map = r.mapRequest()
		default:
			r.requestBetweenNodes(tag, out)
		}
	}
	r.require(atMostOne(out.Txn != nil, out.Range != nil, out.Oracle != nil, out.Map != nil,
		out.MultiRead != nil, out.Prepare != nil, out.Decide != nil, out.Resolve != nil,
		out.CheckTxn != nil, out.PollEvents != nil, out.Close != nil, out.Lease != nil,
		out.Follow != nil, out.Sequence != nil, out.Fence != nil, out.Compare != nil,
		out.Compact != nil, out.Alarm != nil, out.Record != nil, out.Status != nil,
		out.Merge != nil, out.Versions != nil, out.Deposit != nil))
}

// requestBetweenNodes reads the field of a Request after tag, if its type is in
// exchange.go.
func (r *reader) requestBetweenNodes(tag byte, out *Request) {
	switch tag {
	case requestMultiRead:
		out.MultiRead = new(MultiRead)
		r.multiRead(out.MultiRead)
	case requestDeposit:
		out.Deposit = r.deposit()
	case requestSequence:
		out.Sequence = r.sequence()
	case requestPrepare:
		out.Prepare = r.prepare()
	case requestDecide:
		out.Decide = r.decide()
	case requestResolve:
		out.Resolve = r.resolve()
	case requestCheckTxn:
		out.CheckTxn = r.checkTxn()
	case requestMerge:
		out.Merge = r.merge()
	case requestPollEvents:
		out.PollEvents = r.pollEvents()
	case requestClose:
		out.Close = r.close()
	case requestLease:
		out.Lease = r.lease()
	case requestVersions:
		out.Versions = r.listVersions()
	case requestCompact:
		out.Compact = r.compact()
	case requestFollow:
		out.Follow = r.follow()
	case requestCompare:
		out.Compare = r.comparison()
	case requestFence:
		out.Fence = r.fence()
	case requestAlarm:
		out.Alarm = r.alarmRequest()
	case requestRecord:
		out.Record = r.recordRequest()
	case requestStatus:
		out.Status = new(StatusRequest)
		out.Status.Topic, out.Status.Query = r.status()
	default:
		r.skip(tag)
	}
}

func appendRangeAt(buf []byte, q *RangeAt) []byte {
	buf = appendRange(append(buf, rangeAtRequest), &q.RangeRequest)
	buf = appendUint(buf, rangeAtAt, uint64(q.At))
	buf = appendBool(buf, rangeAtIfClosed, q.IfClosed)
	buf = appendBool(buf, rangeAtLong, q.LongValues)
	return appendEnd(buf)
}

func (r *reader) rangeAt() *RangeAt {
	out := new(RangeAt)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case rangeAtRequest:
			r.rangeRequest(&out.RangeRequest)
		case rangeAtAt:
			out.At = kv.Revision(r.uint())
		case rangeAtIfClosed:
			out.IfClosed = r.bool()
		case rangeAtLong:
			out.LongValues = r.bool()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendMapRequest(buf []byte, q *MapRequest) []byte {
	buf = appendBytes(buf, mapRequestNext, q.Next)
	buf = appendUint(buf, mapRequestKnown, q.Known)
	buf = appendBool(buf, mapRequestLinearizable, q.Linearizable)
	buf = appendBool(buf, mapRequestAnnounce, q.Announce)
	return appendEnd(buf)
}

func (r *reader) mapRequest() *MapRequest {
	out := new(MapRequest)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case mapRequestNext:
			out.Next = r.bytes()
		case mapRequestKnown:
			out.Known = r.uint()
		case mapRequestLinearizable:
			out.Linearizable = r.bool()
		case mapRequestAnnounce:
			out.Announce = r.bool()
		default:
			r.skip(tag)
		}
	}
	return out
}

func (r *reader) oracleRequest() *OracleRequest {
	out := new(OracleRequest)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case oracleRequestCount:
			out.Count = uint32(r.uintMax(math.MaxUint32))
		case oracleRequestBumpTo:
			out.BumpTo = kv.Revision(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}
