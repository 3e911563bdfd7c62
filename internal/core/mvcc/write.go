package mvcc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// Write is one key's change in a transaction's effect. Its ModRevision is the
// transaction's revision.
type Write struct {
	Key   []byte
	Value []byte
	// Create is the revision of the put that created the key. Version counts the puts
	// since then, from 1. Both are 0 in a tombstone.
	Create  kv.Revision
	Version int64
	// Lease is the key's lease, 0 for none. PrevLease is the lease of the previous
	// version.
	Lease, PrevLease kv.LeaseID
	// Tombstone deletes the key; only Key, PrevLease and Undoes are set then.
	Tombstone bool
	// Undoes marks the put of a key that the same transaction has deleted, and the deletion of one
	// that it has created. The key is live afterwards if and only if it was before.
	Undoes bool
	// Prepared, unless 0, is the number of the value among those that the shard has stored with the
	// transaction's locks, from 1. The encoding then leaves Value out.
	Prepared uint32
}

// Then makes w the net effect of itself and its key's next write in the same transaction. One of
// the two is a tombstone.
func (w *Write) Then(next Write) {
	next.PrevLease, next.Undoes = w.PrevLease, w.added()+next.added() == 0
	*w = next
}

// EffectBytes estimates an effect's size in the log. The request may be much smaller:
// see kv.TxnRequest.Size.
func EffectBytes(writes []Write) int {
	const fixed = 24 // of a write, beside its key and value
	n := 0
	for i := range writes {
		n += len(writes[i].Key) + len(writes[i].Value) + fixed
	}
	return n
}

// provisional is the lowest provisional revision.
const provisional kv.Revision = 1 << 62

// Provisional returns the provisional revision of the write with sequence number seq,
// which counts from 1. Provisional revisions are ordered by seq and greater than every
// real one.
func Provisional(seq uint64) kv.Revision {
	return provisional | kv.Revision(seq)
}

// IsProvisional reports whether rev is a provisional revision.
func IsProvisional(rev kv.Revision) bool {
	return rev >= provisional
}

// ProvisionalSeq returns the sequence number of a provisional revision.
func ProvisionalSeq(rev kv.Revision) uint64 {
	return uint64(rev &^ provisional)
}

// stored returns the version that w creates.
func (w *Write) stored() keyspace.Version {
	return keyspace.Version{
		Create: w.Create, Count: w.Version, Lease: w.Lease,
		Tombstone: w.Tombstone, Value: w.Value,
	}
}

// appendHead appends the encoding of w's version up to its value.
func (w *Write) appendHead(buf []byte) []byte {
	head := w.stored()
	head.Value = nil
	return keyspace.AppendVersion(buf, head)
}

// AppendWrites appends the encoding of writes for the log: their number, then each key
// and version, each with its length before it. If a write has a PrevLease, a zero,
// which is no valid length of a key, and the lease come first. Two zeros before that stand for
// Undoes, and first of all come four zeros and Prepared, if that is set. It panics on a provisional
// revision, which must never reach the log.
func AppendWrites(buf []byte, writes []Write) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(writes)))
	var space [64]byte // a version without its value fits
	for i := range writes {
		w := &writes[i]
		if IsProvisional(w.Create) {
			panic(fmt.Sprintf("mvcc: %q is proposed with a provisional revision %d",
				w.Key, ProvisionalSeq(w.Create)))
		}
		value := w.Value
		if w.Prepared != 0 {
			buf, value = binary.AppendUvarint(append(buf, 0, 0, 0, 0), uint64(w.Prepared)), nil
		}
		if w.Undoes {
			buf = append(buf, 0, 0)
		}
		if w.PrevLease != 0 {
			buf = binary.AppendUvarint(append(buf, 0), uint64(w.PrevLease))
		}
		buf = binary.AppendUvarint(buf, uint64(len(w.Key)))
		buf = append(buf, w.Key...)
		head := w.appendHead(space[:0])
		buf = binary.AppendUvarint(buf, uint64(len(head)+len(value)))
		buf = append(buf, head...)
		buf = append(buf, value...)
	}
	return buf
}

// writeBytesMin is the length of the shortest encoded write: the deletion of a one-byte
// key.
const writeBytesMin = 4

// DecodeWrites undoes AppendWrites, and returns the rest of data. The writes share
// bytes with data. It returns an error that wraps kv.ErrCorrupt.
func DecodeWrites(data []byte) (writes []Write, rest []byte, err error) {
	count, size := binary.Uvarint(data)
	if size <= 0 || count > uint64(len(data)/writeBytesMin) {
		return nil, nil, fmt.Errorf("%w: a bad number of writes", kv.ErrCorrupt)
	}
	rest = data[size:]
	writes = make([]Write, count)
	for i := range writes {
		if rest, err = decodeWrite(&writes[i], rest); err != nil {
			return nil, nil, fmt.Errorf("write %d of %d: %w", i, count, err)
		}
	}
	return writes, rest, nil
}

func decodeWrite(w *Write, data []byte) (rest []byte, err error) {
	prepared := uint64(0)
	if number, ok := bytes.CutPrefix(data, []byte{0, 0, 0, 0}); ok {
		var size int
		if prepared, size = binary.Uvarint(number); prepared == 0 || prepared > math.MaxUint32 {
			return nil, fmt.Errorf("%w: a bad number of a value", kv.ErrCorrupt)
		}
		data = number[size:]
	}
	data, undoes := bytes.CutPrefix(data, []byte{0, 0})
	prevLease := uint64(0)
	if len(data) > 0 && data[0] == 0 {
		var size int
		prevLease, size = binary.Uvarint(data[1:])
		if size <= 0 || prevLease == 0 {
			return nil, fmt.Errorf("%w: a bad lease before", kv.ErrCorrupt)
		}
		data = data[1+size:]
	}
	key, data, err := cutBytes(data)
	if err != nil {
		return nil, err
	}
	if len(key) == 0 {
		return nil, fmt.Errorf("%w: an empty key", kv.ErrCorrupt)
	}
	encoded, data, err := cutBytes(data)
	if err != nil {
		return nil, err
	}
	v, err := keyspace.ParseVersion(encoded)
	if err != nil {
		return nil, err
	}
	if prepared != 0 && (v.Tombstone || len(v.Value) > 0) {
		return nil, fmt.Errorf("%w: a write has two values", kv.ErrCorrupt)
	}
	*w = Write{
		Key: key, Value: v.Value, Create: v.Create, Version: v.Count, Prepared: uint32(prepared),
		Lease: v.Lease, PrevLease: kv.LeaseID(prevLease), Tombstone: v.Tombstone, Undoes: undoes,
	}
	return data, nil
}

// cutBytes removes a length and that many bytes from the front of data.
func cutBytes(data []byte) (cut, rest []byte, err error) {
	length, size := binary.Uvarint(data)
	if size <= 0 || length > uint64(len(data)-size) {
		return nil, nil, fmt.Errorf("%w: a length beyond the end", kv.ErrCorrupt)
	}
	end := size + int(length)
	return data[size:end:end], data[end:], nil
}

// Part has a transaction's writes in one shard.
type Part struct {
	Writes []Write
	// Subs are the positions of Writes among all writes of the transaction, ascending.
	// Nil means 0, 1, 2 and so on: all writes are in this shard.
	Subs []uint32
}

func (p *Part) sub(i int) uint32 {
	if p.Subs == nil {
		return uint32(i)
	}
	return p.Subs[i]
}

// Check returns kv.ErrCorrupt if the part can't be applied at a revision: the revision
// is impossible, or a key was created later.
func (p *Part) Check(rev kv.Revision) error {
	if rev < kv.FirstRevision || rev > kv.RevisionMax {
		return fmt.Errorf("%w: the impossible revision %d", kv.ErrCorrupt, int64(rev))
	}
	for i := range p.Writes {
		if w := &p.Writes[i]; w.Create > rev {
			return fmt.Errorf("%w: %q at %v is created later, at %v",
				kv.ErrCorrupt, w.Key, rev, w.Create)
		}
	}
	return nil
}

// AppendPart appends the encoding of a part with Subs: the writes (AppendWrites), then
// the difference of each sub to the previous one.
func AppendPart(buf []byte, p *Part) []byte {
	buf = AppendWrites(buf, p.Writes)
	next := uint32(0)
	for _, sub := range p.Subs {
		buf = binary.AppendUvarint(buf, uint64(sub-next))
		next = sub + 1
	}
	return buf
}

// DecodePart undoes AppendPart. The writes alias data. It returns an error
// that wraps kv.ErrCorrupt.
func DecodePart(data []byte) (Part, error) {
	writes, rest, err := DecodeWrites(data)
	if err != nil {
		return Part{}, err
	}
	p := Part{Writes: writes, Subs: make([]uint32, len(writes))}
	next := uint64(0)
	for i := range writes {
		gap, size := binary.Uvarint(rest)
		if size <= 0 || gap > math.MaxUint32 || next+gap > math.MaxUint32 {
			return Part{}, fmt.Errorf("%w: write %d has no place", kv.ErrCorrupt, i)
		}
		p.Subs[i] = uint32(next + gap)
		next += gap + 1
		rest = rest[size:]
	}
	if len(rest) > 0 {
		return Part{}, fmt.Errorf("%w: %d bytes follow a part", kv.ErrCorrupt, len(rest))
	}
	return p, nil
}

// BatchPart is a shard's part of one of several transactions that commit together, at
// revisions that follow one another.
type BatchPart struct {
	// Offset is how far its revision is above the first of the batch.
	Offset uint32
	Part
}

// BatchMax bounds the transactions of a batch.
const BatchMax = 1024

// AppendBatch appends the effect of parts whose offsets ascend: two zeros, then the offset, the
// length and the encoding of each. One part with offset 0 is encoded as by AppendPart.
func AppendBatch(buf []byte, parts []BatchPart) []byte {
	switch {
	case len(parts) == 0:
		return buf
	case len(parts) == 1 && parts[0].Offset == 0:
		return AppendPart(buf, &parts[0].Part)
	}
	size := 0
	for i := range parts {
		size += EffectBytes(parts[i].Writes)
	}
	buf = append(slices.Grow(buf, size), 0, 0)
	var encoded []byte
	for i := range parts {
		encoded = AppendPart(encoded[:0], &parts[i].Part)
		buf = binary.AppendUvarint(buf, uint64(parts[i].Offset))
		buf = binary.AppendUvarint(buf, uint64(len(encoded)))
		buf = append(buf, encoded...)
	}
	return buf
}

// IsBatch reports whether an effect has the form that only DecodeBatch reads.
func IsBatch(data []byte) bool { return len(data) > 2 && data[0] == 0 && data[1] == 0 }

// DecodeBatch undoes AppendBatch, and so AppendPart too. The writes alias data. It returns an
// error that wraps kv.ErrCorrupt.
func DecodeBatch(data []byte) (parts []BatchPart, err error) {
	if !IsBatch(data) {
		part, err := DecodePart(data)
		return []BatchPart{{Part: part}}, err
	}
	for rest, least := data[2:], uint64(0); len(rest) > 0; {
		offset, n := binary.Uvarint(rest)
		size, m := binary.Uvarint(rest[max(n, 0):])
		if n <= 0 || m <= 0 || offset < least || offset >= BatchMax ||
			size > uint64(len(rest)-n-m) {
			return nil, fmt.Errorf("%w: part %d of a batch", kv.ErrCorrupt, len(parts))
		}
		rest = rest[n+m:]
		part, err := DecodePart(rest[:size])
		if err != nil {
			return nil, err
		}
		parts = append(parts, BatchPart{uint32(offset), part})
		rest, least = rest[size:], offset+1
	}
	return parts, nil
}
