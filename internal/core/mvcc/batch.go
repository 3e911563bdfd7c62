package mvcc

import (
	"encoding/binary"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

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
	buf = append(buf, 0, 0)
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
