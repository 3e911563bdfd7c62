package wire

import (
	"math"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	txnIDNode = 1<<2 | kindUint
	txnIDSeq  = 2<<2 | kindUint

	lockStart = 1<<2 | kindBytes
	lockEnd   = 2<<2 | kindBytes
	lockWrite = 3<<2 | kindUint

	partShard        = 1<<2 | kindUint
	partPrepareIndex = 2<<2 | kindUint
	partEffect       = 3<<2 | kindBytes

	// The sizes of the shortest elements: a lock always has its write flag, a part its
	// shard.
	lockSizeMin = 3
	partSizeMin = 3
)

const (
	prepareTxn       = 1<<2 | kindStruct
	preparePrimary   = 2<<2 | kindUint
	prepareLocks     = 3<<2 | kindList
	prepareMultiRead = 4<<2 | kindStruct
	prepareLeases    = 5<<2 | kindBytes
	prepareWait      = 6<<2 | kindUint
	prepareLongBytes = 7<<2 | kindUint
	prepareBatch     = 8<<2 | kindUint
	prepareAfter     = 9<<2 | kindUint
	prepareValues    = 10<<2 | kindList

	preparedPrepareIndex = 1<<2 | kindUint
	preparedMultiRead    = 2<<2 | kindStruct
	preparedMissing      = 3<<2 | kindBytes
	preparedSkipped      = 4<<2 | kindList
	preparedValues       = 5<<2 | kindList

	sequenceTxn            = 1<<2 | kindStruct
	sequenceTimeout        = 2<<2 | kindUint
	sequenceDeposits       = 3<<2 | kindList
	sequenceDepositedBytes = 4<<2 | kindUint
)

const (
	decideTxn          = 1<<2 | kindStruct
	decidePrepareIndex = 2<<2 | kindUint
	decideRevision     = 3<<2 | kindUint
	decideEffect       = 4<<2 | kindBytes
	decideOthers       = 5<<2 | kindList

	resolveTxn          = 1<<2 | kindStruct
	resolvePrepareIndex = 2<<2 | kindUint
	resolveCommit       = 3<<2 | kindUint
	resolveRevision     = 4<<2 | kindUint
	resolveEffect       = 5<<2 | kindBytes

	checkTxnTxn   = 1<<2 | kindStruct
	checkTxnShard = 2<<2 | kindUint

	outcomeState     = 1<<2 | kindUint
	outcomeRevision  = 2<<2 | kindUint
	outcomePart      = 3<<2 | kindStruct
	outcomeForgotten = 4<<2 | kindUint
)

func appendTxnID(buf []byte, tag byte, id TxnID) []byte {
	return appendIDFields(append(buf, tag), &id)
}

func appendIDFields(buf []byte, id *TxnID) []byte {
	buf = appendUint(buf, txnIDNode, uint64(id.Node))
	buf = appendUint(buf, txnIDSeq, id.Seq)
	return appendEnd(buf)
}

func (r *reader) txnID() TxnID {
	var out TxnID
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case txnIDNode:
			out.Node = kv.NodeID(r.uint())
		case txnIDSeq:
			out.Seq = r.uint()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendLock(buf []byte, l *Lock) []byte {
	write := uint64(0)
	if l.Write {
		write = 1
	}
	buf = appendBytes(buf, lockStart, l.Start)
	buf = appendBytes(buf, lockEnd, l.End)
	buf = appendPresent(buf, lockWrite, &write)
	return appendEnd(buf)
}

func (r *reader) lock(out *Lock) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case lockStart:
			out.Start = r.bytes()
		case lockEnd:
			out.End = r.bytes()
		case lockWrite:
			out.Write = r.bool()
		default:
			r.skip(tag)
		}
	}
}

func appendPart(buf []byte, p *Part) []byte {
	shard := uint64(p.Shard)
	buf = appendPresent(buf, partShard, &shard)
	buf = appendUint(buf, partPrepareIndex, p.PrepareIndex)
	buf = appendBytes(buf, partEffect, p.Effect)
	return appendEnd(buf)
}

func (r *reader) part(out *Part) {
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case partShard:
			out.Shard = kv.ShardID(r.uintMax(math.MaxUint32))
		case partPrepareIndex:
			out.PrepareIndex = r.uint()
		case partEffect:
			out.Effect = r.bytes()
		default:
			r.skip(tag)
		}
	}
}

func appendPrepare(buf []byte, q *Prepare) []byte {
	buf = appendTxnID(buf, prepareTxn, q.Txn)
	buf = appendUint(buf, preparePrimary, uint64(q.Primary))
	buf = appendElements(buf, prepareLocks, q.Locks, appendLock)
	buf = appendMultiRead(append(buf, prepareMultiRead), &q.MultiRead)
	buf = appendNumbers(buf, prepareLeases, q.Leases)
	buf = appendBool(buf, prepareWait, q.Wait)
	buf = appendUint(buf, prepareLongBytes, uint64(q.LongBytes))
	buf = appendUint(buf, prepareBatch, uint64(q.Batch))
	buf = appendUint(buf, prepareAfter, q.After)
	buf = appendElements(buf, prepareValues, q.Values, appendValue)
	return appendEnd(buf)
}

func (r *reader) prepare() *Prepare {
	out := new(Prepare)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case prepareTxn:
			out.Txn = r.txnID()
		case preparePrimary:
			out.Primary = kv.ShardID(r.uintMax(math.MaxUint32))
		case prepareLocks:
			out.Locks = elements(r, lockSizeMin, (*reader).lock)
		case prepareMultiRead:
			r.multiRead(&out.MultiRead)
		case prepareLeases:
			out.Leases = numbers[kv.LeaseID](r, math.MaxUint64)
		case prepareLongBytes:
			out.LongBytes = uint32(r.uintMax(math.MaxUint32))
		case prepareBatch:
			out.Batch = uint32(r.uintMax(math.MaxUint32))
		case prepareAfter:
			out.After = r.uint()
		case prepareValues:
			out.Values = elements(r, valueSizeMin, (*reader).value)
		case prepareWait:
			out.Wait = r.bool()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendPrepared(buf []byte, p *Prepared) []byte {
	buf = appendUint(buf, preparedPrepareIndex, p.PrepareIndex)
	buf = appendMultiReadResponse(append(buf, preparedMultiRead), &p.MultiRead)
	buf = appendNumbers(buf, preparedMissing, p.Missing)
	buf = appendElements(buf, preparedSkipped, p.Skipped, appendLock)
	buf = appendElements(buf, preparedValues, p.Values, appendValue)
	return appendEnd(buf)
}

func (r *reader) prepared() *Prepared {
	out := new(Prepared)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case preparedPrepareIndex:
			out.PrepareIndex = r.uint()
		case preparedMultiRead:
			r.multiReadResponse(&out.MultiRead)
		case preparedSkipped:
			out.Skipped = elements(r, lockSizeMin, (*reader).lock)
		case preparedValues:
			out.Values = elements(r, valueSizeMin, (*reader).value)
		case preparedMissing:
			out.Missing = numbers[kv.LeaseID](r, math.MaxUint64)
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendSequence(buf []byte, q *Sequence) []byte {
	buf = appendTxn(append(buf, sequenceTxn), &q.Txn)
	buf = appendUint(buf, sequenceTimeout, uint64(q.Timeout))
	buf = appendElements(buf, sequenceDeposits, q.Deposits, appendIDFields)
	return appendEnd(appendUint(buf, sequenceDepositedBytes, uint64(q.DepositedBytes)))
}

func (r *reader) sequence() *Sequence {
	out := new(Sequence)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case sequenceTxn:
			out.Txn = *r.txn()
		case sequenceTimeout:
			out.Timeout = time.Duration(r.uint())
		case sequenceDeposits:
			out.Deposits = elements(r, 1, func(r *reader, id *TxnID) { *id = r.txnID() })
		case sequenceDepositedBytes:
			out.DepositedBytes = uint32(r.uintMax(math.MaxUint32))
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendDecide(buf []byte, q *Decide) []byte {
	buf = appendTxnID(buf, decideTxn, q.Txn)
	buf = appendUint(buf, decidePrepareIndex, q.PrepareIndex)
	buf = appendUint(buf, decideRevision, uint64(q.Revision))
	buf = appendBytes(buf, decideEffect, q.Effect)
	buf = appendElements(buf, decideOthers, q.Others, appendPart)
	return appendEnd(buf)
}

func (r *reader) decide() *Decide {
	out := new(Decide)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case decideTxn:
			out.Txn = r.txnID()
		case decidePrepareIndex:
			out.PrepareIndex = r.uint()
		case decideRevision:
			out.Revision = kv.Revision(r.uint())
		case decideEffect:
			out.Effect = r.bytes()
		case decideOthers:
			out.Others = elements(r, partSizeMin, (*reader).part)
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendResolve(buf []byte, q *Resolve) []byte {
	buf = appendTxnID(buf, resolveTxn, q.Txn)
	buf = appendUint(buf, resolvePrepareIndex, q.PrepareIndex)
	buf = appendBool(buf, resolveCommit, q.Commit)
	buf = appendUint(buf, resolveRevision, uint64(q.Revision))
	buf = appendBytes(buf, resolveEffect, q.Effect)
	return appendEnd(buf)
}

func (r *reader) resolve() *Resolve {
	out := new(Resolve)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case resolveTxn:
			out.Txn = r.txnID()
		case resolvePrepareIndex:
			out.PrepareIndex = r.uint()
		case resolveCommit:
			out.Commit = r.bool()
		case resolveRevision:
			out.Revision = kv.Revision(r.uint())
		case resolveEffect:
			out.Effect = r.bytes()
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendCheckTxn(buf []byte, q *CheckTxn) []byte {
	buf = appendTxnID(buf, checkTxnTxn, q.Txn)
	buf = appendUint(buf, checkTxnShard, uint64(q.Shard))
	return appendEnd(buf)
}

func (r *reader) checkTxn() *CheckTxn {
	out := new(CheckTxn)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case checkTxnTxn:
			out.Txn = r.txnID()
		case checkTxnShard:
			out.Shard = kv.ShardID(r.uintMax(math.MaxUint32))
		default:
			r.skip(tag)
		}
	}
	return out
}

func appendOutcome(buf []byte, p *Outcome) []byte {
	buf = appendUint(buf, outcomeState, uint64(p.State))
	buf = appendUint(buf, outcomeRevision, uint64(p.Revision))
	buf = appendBool(buf, outcomeForgotten, p.Forgotten)
	if p.Part != nil {
		buf = appendPart(append(buf, outcomePart), p.Part)
	}
	return appendEnd(buf)
}

func (r *reader) outcome() *Outcome {
	out := new(Outcome)
	for tag := r.tag(); tag != tagEnd; tag = r.tag() {
		switch tag {
		case outcomeState:
			out.State = OutcomeState(r.uintMax(uint64(OutcomeCommitted)))
		case outcomeForgotten:
			out.Forgotten = r.bool()
		case outcomeRevision:
			out.Revision = kv.Revision(r.uint())
		case outcomePart:
			out.Part = new(Part)
			r.part(out.Part)
		default:
			r.skip(tag)
		}
	}
	return out
}
