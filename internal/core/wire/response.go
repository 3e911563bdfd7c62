package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	responseID         = 1<<2 | kindUint
	responseCode       = 2<<2 | kindUint
	responseText       = 3<<2 | kindBytes
	responseLeader     = 4<<2 | kindUint
	responseTxn        = 5<<2 | kindStruct
	responseRange      = 6<<2 | kindStruct
	responseOracle     = 7<<2 | kindStruct
	responseMap        = 8<<2 | kindStruct
	responseMultiRead  = 9<<2 | kindStruct
	responsePrepared   = 10<<2 | kindStruct
	responseOutcome    = 11<<2 | kindStruct
	responseEventBatch = 12<<2 | kindStruct
	responseClosed     = 13<<2 | kindStruct
	responseLease      = 14<<2 | kindStruct
	responseCompacted  = 15<<2 | kindStruct
	responseAlarms     = 16<<2 | kindStruct
	responseRecord     = 17<<2 | kindStruct
	responseStatus     = 18<<2 | kindStruct
	responseSpent      = 19<<2 | kindStruct
	responseNoticeOf   = 20<<2 | kindUint
	responseVersions   = 24<<2 | kindStruct
	responseFollowed   = 22<<2 | kindStruct

	oracleResponseBase  = 1<<2 | kindUint
	oracleResponseCount = 2<<2 | kindUint
	oracleResponseFloor = 3<<2 | kindUint

	mapResponseData = 1<<2 | kindBytes
)

func appendResponse(buf []byte, p *Response) []byte {
	buf = appendUint(buf, responseID, p.ID)
	buf = appendUint(buf, responseCode, uint64(p.Code))
	buf = appendString(buf, responseText, p.Text)
	buf = appendUint(buf, responseLeader, uint64(p.Leader))
	switch {
	case p.Txn != nil:
		buf = appendTxnResponse(append(buf, responseTxn), p.Txn)
	case p.Range != nil:
		buf = appendRangeResponse(append(buf, responseRange), p.Range)
	case p.Oracle != nil:
		buf = appendOracleResponse(append(buf, responseOracle), p.Oracle)
	case p.Map != nil:
		buf = appendEnd(appendBytes(append(buf, responseMap), mapResponseData, p.Map.Data))
	case p.MultiRead != nil:
		buf = appendMultiReadResponse(append(buf, responseMultiRead), p.MultiRead)
	case p.Prepared != nil:
		buf = appendPrepared(append(buf, responsePrepared), p.Prepared)
	case p.Outcome != nil:
		buf = appendOutcome(append(buf, responseOutcome), p.Outcome)
	case p.EventBatch != nil:
		buf = appendEventBatch(append(buf, responseEventBatch), p.EventBatch)
	case p.Closed != nil:
		buf = appendClosed(append(buf, responseClosed), p.Closed)
	case p.Lease != nil:
		buf = appendLeaseResponse(append(buf, responseLease), p.Lease)
	case p.Versions != nil:
		buf = appendVersionPage(append(buf, responseVersions), p.Versions)
	case p.Compacted != nil:
		buf = appendCompacted(append(buf, responseCompacted), p.Compacted)
	case p.Followed != nil:
		buf = appendFollowed(append(buf, responseFollowed), p.Followed)
	case p.Alarms != nil:
		buf = appendAlarms(append(buf, responseAlarms), p.Alarms)
	case p.Record != nil:
		buf = appendRecord(append(buf, responseRecord), p.Record)
	case p.Status != nil:
		buf = appendStatus(append(buf, responseStatus), p.Status.Topic, p.Status.Data)
	}
	buf = appendStages(buf, responseSpent, &p.Spent)
	buf = appendUint(buf, responseNoticeOf, p.NoticeOf)
	return appendEnd(buf)
}

func (r *reader) response(out *Response) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case responseID:
			out.ID = r.uint()
		case responseCode:
			out.Code = Code(r.uintMax(math.MaxUint8))
		case responseText:
			out.Text = r.string()
		case responseLeader:
			out.Leader = kv.NodeID(r.uint())
		case responseSpent:
			r.stages(&out.Spent)
		case responseNoticeOf:
			out.NoticeOf = r.uint()
		case responseTxn:
			out.Txn = r.txnResponse()
		case responseRange:
			out.Range = new(kv.RangeResponse)
			r.rangeResponse(out.Range)
		case responseOracle:
			out.Oracle = r.oracleResponse()
		case responseMap:
			out.Map = r.mapResponse()
		default:
			r.responseBetweenNodes(tag, out)
		}
	}
	r.require(atMostOne(out.Txn != nil, out.Range != nil, out.Oracle != nil, out.Map != nil,
		out.MultiRead != nil, out.Prepared != nil, out.Outcome != nil, out.EventBatch != nil,
		out.Closed != nil, out.Lease != nil, out.Compacted != nil, out.Versions != nil,
		out.Followed != nil,
		out.Alarms != nil, out.Record != nil, out.Status != nil))
}

// responseBetweenNodes reads the field of a Response after tag, if its type is in
// exchange.go.
func (r *reader) responseBetweenNodes(tag byte, out *Response) {
	switch tag {
	case responseMultiRead:
		out.MultiRead = new(MultiReadResponse)
		r.multiReadResponse(out.MultiRead)
	case responsePrepared:
		out.Prepared = r.prepared()
	case responseOutcome:
		out.Outcome = r.outcome()
	case responseEventBatch:
		out.EventBatch = r.eventBatch()
	case responseClosed:
		out.Closed = r.closed()
	case responseLease:
		out.Lease = r.leaseResponse()
	case responseVersions:
		out.Versions = r.versionPage()
	case responseCompacted:
		out.Compacted = r.compacted()
	case responseFollowed:
		out.Followed = r.followed()
	case responseAlarms:
		out.Alarms = r.alarms()
	case responseRecord:
		out.Record = r.record()
	case responseStatus:
		out.Status = new(StatusResponse)
		out.Status.Topic, out.Status.Data = r.status()
	default:
		r.skip(tag)
	}
}

func (r *reader) mapResponse() *MapResponse {
	out := new(MapResponse)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case mapResponseData:
			out.Data = r.bytes()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendOracleResponse(buf []byte, p *OracleResponse) []byte {
	buf = appendUint(buf, oracleResponseBase, uint64(p.Base))
	buf = appendUint(buf, oracleResponseCount, uint64(p.Count))
	buf = appendUint(buf, oracleResponseFloor, uint64(p.Compacted))
	return appendEnd(buf)
}

func (r *reader) oracleResponse() *OracleResponse {
	out := new(OracleResponse)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case oracleResponseBase:
			out.Base = kv.Revision(r.uint())
		case oracleResponseCount:
			out.Count = uint32(r.uintMax(math.MaxUint32))
		case oracleResponseFloor:
			out.Compacted = kv.Revision(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}
