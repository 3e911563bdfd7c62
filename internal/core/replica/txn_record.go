package replica

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The records of transactions over several shards, in the log. The engine also keeps
// the prepare and decide records while they are needed. Numbers are uvarints, byte
// strings begin with their length.
//
//	prepare  txn primary lower, count of locks, of each: write:0|1 start has-end:0|1 [end],
//	         [count of values, values]
//	decide   txn commit:0|1 revision effect, count of others, of each: shard prepare-index effect
//	resolve  txn prepare-index commit:0|1 revision effect
//	forget   count of txns, txns
//
// A txn is a node and a number. In the engine, the only other of an abort is the shard's own part.

// prepareRecord has the locks of a transaction.
type prepareRecord struct {
	txn     wire.TxnID
	primary kv.ShardID
	// lower is below the revision that the transaction may get.
	lower kv.Revision
	locks []wire.Lock
	// values are those of wire.Prepare. One that the leader has lacked is empty.
	values [][]byte
}

// decideRecord has the outcome of a transaction, in its primary shard.
type decideRecord struct {
	txn      wire.TxnID
	commit   bool
	revision kv.Revision
	effect   []byte
	others   []wire.Part
}

// resolveRecord has the outcome of a transaction, in another shard.
type resolveRecord struct {
	txn          wire.TxnID
	prepareIndex uint64
	commit       bool
	revision     kv.Revision
	effect       []byte
}

func appendTxn(buf []byte, id wire.TxnID) []byte {
	buf = binary.AppendUvarint(buf, uint64(id.Node))
	return binary.AppendUvarint(buf, id.Seq)
}

func appendShard(buf []byte, shard kv.ShardID) []byte {
	return binary.AppendUvarint(buf, uint64(shard))
}

func appendFlag(buf []byte, set bool) []byte {
	if set {
		return append(buf, 1)
	}
	return append(buf, 0)
}

func appendString(buf, s []byte) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(s)))
	return append(buf, s...)
}

func appendPrepare(buf []byte, p *prepareRecord) []byte {
	buf = appendTxn(buf, p.txn)
	buf = binary.AppendUvarint(buf, uint64(p.primary))
	buf = binary.AppendUvarint(buf, uint64(p.lower))
	buf = binary.AppendUvarint(buf, uint64(len(p.locks)))
	for _, l := range p.locks {
		buf = appendFlag(buf, l.Write)
		buf = appendString(buf, l.Start)
		buf = appendFlag(buf, l.End != nil)
		if l.End != nil {
			buf = appendString(buf, l.End)
		}
	}
	if len(p.values) == 0 {
		return buf
	}
	size := binary.MaxVarintLen32
	for _, value := range p.values {
		size += binary.MaxVarintLen32 + len(value)
	}
	buf = binary.AppendUvarint(slices.Grow(buf, size), uint64(len(p.values)))
	for _, value := range p.values {
		buf = appendString(buf, value)
	}
	return buf
}

func appendDecide(buf []byte, d *decideRecord) []byte {
	size := len(d.effect)
	for _, p := range d.others {
		size += len(p.Effect) + 4*binary.MaxVarintLen64
	}
	buf = appendTxn(slices.Grow(buf, size), d.txn)
	buf = appendFlag(buf, d.commit)
	buf = binary.AppendUvarint(buf, uint64(d.revision))
	buf = appendString(buf, d.effect)
	buf = binary.AppendUvarint(buf, uint64(len(d.others)))
	for _, p := range d.others {
		buf = binary.AppendUvarint(buf, uint64(p.Shard))
		buf = binary.AppendUvarint(buf, p.PrepareIndex)
		buf = appendString(buf, p.Effect)
	}
	return buf
}

func appendResolve(buf []byte, s *resolveRecord) []byte {
	buf = appendTxn(buf, s.txn)
	buf = binary.AppendUvarint(buf, s.prepareIndex)
	buf = appendFlag(buf, s.commit)
	buf = binary.AppendUvarint(buf, uint64(s.revision))
	return appendString(buf, s.effect)
}

func appendForget(buf []byte, list []wire.TxnID) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(list)))
	for _, id := range list {
		buf = appendTxn(buf, id)
	}
	return buf
}

func decodePrepare(data []byte) (*prepareRecord, error) {
	in := recordReader{rest: data}
	p := &prepareRecord{txn: in.txn(), primary: in.shard(), lower: in.revision()}
	p.locks = make([]wire.Lock, in.count(3))
	for i := range p.locks {
		l := &p.locks[i]
		l.Write = in.flag()
		l.Start = in.string()
		if in.flag() {
			l.End = in.string()
		}
	}
	if len(in.rest) > 0 {
		p.values = make([][]byte, in.count(1))
		in.bad = in.bad || len(p.values) == 0
	}
	for i := range p.values {
		p.values[i] = in.string()
	}
	return p, in.end("prepare")
}

// entry returns the payload of the record's log entry.
func (p *prepareRecord) entry() []byte {
	if len(p.values) > 0 {
		return appendPrepare([]byte{kindPrepareValues}, p)
	}
	return appendPrepare([]byte{kindPrepare}, p)
}

// entry returns the payload of the record's log entry.
func (r *decideRecord) entry() []byte {
	if mvcc.IsBatch(r.effect) {
		return appendDecide([]byte{kindDecideBatch}, r)
	}
	return appendDecide([]byte{kindDecide}, r)
}

// entry returns the payload of the record's log entry.
func (r *resolveRecord) entry() []byte {
	if mvcc.IsBatch(r.effect) {
		return appendResolve([]byte{kindResolveBatch}, r)
	}
	return appendResolve([]byte{kindResolve}, r)
}

func decodeDecide(data []byte) (*decideRecord, error) {
	in := recordReader{rest: data}
	d := &decideRecord{
		txn: in.txn(), commit: in.flag(), revision: in.revision(), effect: in.string(),
	}
	d.others = make([]wire.Part, in.count(3))
	for i := range d.others {
		d.others[i] = wire.Part{Shard: in.shard(), PrepareIndex: in.number(), Effect: in.string()}
	}
	return d, in.end("decide")
}

func decodeResolve(data []byte) (*resolveRecord, error) {
	in := recordReader{rest: data}
	s := &resolveRecord{
		txn: in.txn(), prepareIndex: in.number(), commit: in.flag(), revision: in.revision(),
		effect: in.string(),
	}
	return s, in.end("resolve")
}

func decodeForget(data []byte) ([]wire.TxnID, error) {
	in := recordReader{rest: data}
	list := make([]wire.TxnID, in.count(2))
	for i := range list {
		list[i] = in.txn()
	}
	return list, in.end("forget")
}

// recordReader decodes a record. After the first bad field, bad stays set.
type recordReader struct {
	rest []byte
	bad  bool
}

func (r *recordReader) number() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.bad, r.rest = true, nil
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *recordReader) txn() wire.TxnID {
	return wire.TxnID{Node: kv.NodeID(r.number()), Seq: r.number()}
}

func (r *recordReader) shard() kv.ShardID {
	n := r.number()
	r.bad = r.bad || n > math.MaxUint32
	return kv.ShardID(n)
}

func (r *recordReader) revision() kv.Revision {
	n := r.number()
	r.bad = r.bad || n > uint64(kv.RevisionMax)
	return kv.Revision(n)
}

// sub reads the number of a write in its transaction.
func (r *recordReader) sub() uint32 {
	n := r.number()
	r.bad = r.bad || n > math.MaxUint32
	return uint32(n)
}

func (r *recordReader) flag() bool {
	n := r.number()
	r.bad = r.bad || n > 1
	return n == 1
}

// string reads a byte string, which aliases the record.
func (r *recordReader) string() []byte {
	n := r.number()
	if n > uint64(len(r.rest)) {
		r.bad, r.rest = true, nil
		return nil
	}
	s := r.rest[:n:n]
	r.rest = r.rest[n:]
	return s
}

// count reads the length of a list whose items take at least sizeMin bytes.
func (r *recordReader) count(sizeMin int) int {
	n := r.number()
	if n > uint64(len(r.rest)/sizeMin) {
		r.bad, r.rest = true, nil
		return 0
	}
	return int(n)
}

func (r *recordReader) end(what string) error {
	if r.bad || len(r.rest) > 0 {
		return fmt.Errorf("%w: a bad record of kind %s", kv.ErrCorrupt, what)
	}
	return nil
}
