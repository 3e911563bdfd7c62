package mvcc

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Mixed is the effect of a transaction that does more than to clear all that it has locked. No key
// is in two of its ranges, or in a range and a write.
type Mixed struct {
	// Ranges are in the order of their positions.
	Ranges []ClearRange
	Part
}

// ClearRange is a range to clear, and the position of its first deletion in the transaction.
type ClearRange struct {
	kv.Range
	Sub uint32
}

// AppendMixed appends a zero and a one, the ranges, and the part. The transaction may have no
// revision yet, so keys that it creates get theirs from DecodeMixed.
func AppendMixed(buf []byte, m Mixed) []byte {
	m.Writes = slices.Clone(m.Writes)
	m.setCreated(kv.FirstRevision)
	return AppendPart(AppendClearRanges(append(buf, 0, 1), m.Ranges), &m.Part)
}

// IsMixed reports whether an effect is one of AppendMixed.
func IsMixed(data []byte) bool { return len(data) > 2 && data[0] == 0 && data[1] == 1 }

// DecodeMixed decodes an effect that IsMixed, and commits at rev. The writes alias data. It returns
// an error that wraps kv.ErrCorrupt.
func DecodeMixed(data []byte, rev kv.Revision) (m Mixed, err error) {
	if m.Ranges, data, err = DecodeClearRanges(data[2:]); err != nil {
		return Mixed{}, err
	}
	if m.Part, err = DecodePart(data); err != nil {
		return Mixed{}, err
	}
	m.setCreated(rev)
	return m, m.Check(rev)
}

func (m *Mixed) setCreated(rev kv.Revision) {
	for i := range m.Writes {
		if w := &m.Writes[i]; w.Version == 1 {
			w.Create = rev
		}
	}
}

// AppendClearRanges appends the number of ranges, then the position, start and end of each. An
// empty end is none.
func AppendClearRanges(buf []byte, ranges []ClearRange) []byte {
	buf = binary.AppendUvarint(buf, uint64(len(ranges)))
	for _, r := range ranges {
		buf = binary.AppendUvarint(buf, uint64(r.Sub))
		buf = append(binary.AppendUvarint(buf, uint64(len(r.Start))), r.Start...)
		buf = append(binary.AppendUvarint(buf, uint64(len(r.End))), r.End...)
	}
	return buf
}

// DecodeClearRanges undoes AppendClearRanges, and returns the rest of data. The ranges have their
// own bytes. It returns an error that wraps kv.ErrCorrupt.
func DecodeClearRanges(data []byte) (ranges []ClearRange, rest []byte, err error) {
	count, n := binary.Uvarint(data)
	if n <= 0 {
		return nil, nil, fmt.Errorf("%w: a bad number of ranges to clear", kv.ErrCorrupt)
	}
	for rest = data[n:]; count > 0; count-- {
		sub, n := binary.Uvarint(rest)
		if n <= 0 || sub > math.MaxUint32 {
			return nil, nil, fmt.Errorf("%w: a range to clear has no place", kv.ErrCorrupt)
		}
		r := ClearRange{Sub: uint32(sub)}
		rest = rest[n:]
		for _, bound := range []*[]byte{&r.Start, &r.End} {
			var key []byte
			if key, rest, err = cutBytes(rest); err != nil {
				return nil, nil, err
			}
			if len(key) > 0 {
				*bound = bytes.Clone(key)
			}
		}
		ranges = append(ranges, r)
	}
	return ranges, rest, nil
}
