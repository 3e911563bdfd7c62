package wire

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	multiReadAt       = 1<<2 | kindUint
	multiReadReads    = 2<<2 | kindList
	multiReadCompares = 3<<2 | kindList
	multiReadBytesMax = 4<<2 | kindUint

	singleReadRange = 1<<2 | kindStruct

	multiReadResponseResults = 1<<2 | kindList

	readResultCode  = 1<<2 | kindUint
	readResultText  = 2<<2 | kindBytes
	readResultRange = 3<<2 | kindStruct

	// The sizes of the shortest elements: both always have their range.
	singleReadSizeMin = 3
	readResultSizeMin = 3
)

func appendMultiRead(buf []byte, q *MultiRead) []byte {
	buf = appendUint(buf, multiReadAt, uint64(q.At))
	buf = appendElements(buf, multiReadReads, q.Reads, appendSingleRead)
	buf = appendElements(buf, multiReadCompares, q.Compares, appendCompare)
	return appendEnd(appendUint(buf, multiReadBytesMax, uint64(q.BytesMax)))
}

func (r *reader) multiRead(out *MultiRead) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case multiReadAt:
			out.At = kv.Revision(r.uint())
		case multiReadReads:
			out.Reads = elements(r, singleReadSizeMin, (*reader).singleRead)
		case multiReadCompares:
			out.Compares = elements(r, compareSizeMin, (*reader).compare)
		case multiReadBytesMax:
			out.BytesMax = int(r.uint())
		default:
			r.skip(tag)
		}
	}
}

func appendSingleRead(buf []byte, q *kv.RangeRequest) []byte {
	return appendEnd(appendRange(append(buf, singleReadRange), q))
}

func (r *reader) singleRead(out *kv.RangeRequest) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case singleReadRange:
			r.rangeRequest(out)
		default:
			r.skip(tag)
		}
	}
}

func appendMultiReadResponse(buf []byte, p *MultiReadResponse) []byte {
	return appendEnd(appendElements(buf, multiReadResponseResults, p.Results, appendReadResult))
}

func (r *reader) multiReadResponse(out *MultiReadResponse) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case multiReadResponseResults:
			out.Results = elements(r, readResultSizeMin, (*reader).readResult)
		default:
			r.skip(tag)
		}
	}
}

func appendReadResult(buf []byte, p *ReadResult) []byte {
	buf = appendUint(buf, readResultCode, uint64(p.Code))
	buf = appendString(buf, readResultText, p.Text)
	buf = appendRangeResponse(append(buf, readResultRange), &p.Range)
	return appendEnd(buf)
}

func (r *reader) readResult(out *ReadResult) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case readResultCode:
			out.Code = Code(r.uintMax(math.MaxUint8))
		case readResultText:
			out.Text = r.string()
		case readResultRange:
			r.rangeResponse(&out.Range)
		default:
			r.skip(tag)
		}
	}
}
