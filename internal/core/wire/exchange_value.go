package wire

import "time"

const (
	valueID   = 1<<2 | kindStruct
	valueData = 2<<2 | kindBytes
	valueRead = 3<<2 | kindUint
	valueKey  = 4<<2 | kindBytes

	// valueSizeMin is the size of the shortest value, which has only an ID.
	valueSizeMin = 3

	depositValues  = 1<<2 | kindList
	depositTimeout = 2<<2 | kindUint
)

func appendValue(buf []byte, v *Value) []byte {
	buf = appendTxnID(buf, valueID, v.ID)
	buf = appendBytes(buf, valueData, v.Data)
	buf = appendBool(buf, valueRead, v.Read)
	return appendEnd(appendBytes(buf, valueKey, v.Key))
}

func (r *reader) value(out *Value) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case valueID:
			out.ID = r.txnID()
		case valueData:
			out.Data = r.bytes()
		case valueRead:
			out.Read = r.bool()
		case valueKey:
			out.Key = r.bytes()
		default:
			r.skip(tag)
		}
	}
}

func appendDeposit(buf []byte, q *Deposit) []byte {
	buf = appendElements(buf, depositValues, q.Values, appendValue)
	return appendEnd(appendUint(buf, depositTimeout, uint64(q.Timeout)))
}

func (r *reader) deposit() *Deposit {
	out := new(Deposit)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case depositValues:
			out.Values = elements(r, valueSizeMin, (*reader).value)
		case depositTimeout:
			out.Timeout = time.Duration(r.uint())
		default:
			r.skip(tag)
		}
	}
	return out
}
