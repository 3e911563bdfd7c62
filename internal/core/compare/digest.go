package compare

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	// PartBytes is the size of a part on a real node.
	PartBytes = 4 << 20
	// pairBytes is what a pair counts beyond its length, for the step of the iterator.
	pairBytes = 32
)

// records are the kinds of metadata that are compared besides leases. Releases encode the others
// differently, or they last only as long as a transaction.
var records = []keyspace.Kind{keyspace.KindOracle, keyspace.KindRecord, keyspace.KindAlarms}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Part is a stretch of a replica's contents.
type Part struct {
	Shard kv.ShardID
	Keys  kv.Range
	// Revision is the shard's last, and Floor its compaction floor.
	Revision, Floor kv.Revision
	// From is the Next of the part before, empty for the first.
	From string
	// Bytes is the size at which the part ends.
	Bytes int
}

// Digest stands for the contents of a part.
type Digest struct {
	Hash uint32
	// Next is the engine's key at which the next part begins, empty after the last.
	Next string
}

// Digest reads the part from a snapshot of the node's engine. It also returns the part's size.
func (p *Part) Digest(r engine.Reader) (_ Digest, size int, _ error) {
	h := hasher{part: p}
	h.add(p.Keys.Start, p.Keys.End)
	h.add(keyspace.AppendRevision(nil, p.Revision), keyspace.AppendRevision(nil, p.Floor))
	h.size = 0 // so that each part has a pair
	from := p.start()
	for _, span := range p.spans() {
		if bytes.Compare(from, span.Start) > 0 {
			span.Start = from
		}
		if h.Next != "" || bytes.Compare(span.Start, span.End) >= 0 {
			continue
		}
		it, err := r.NewIter(span.Start, span.End)
		if err != nil {
			return Digest{}, 0, err
		}
		h.addAll(it)
		if err := errors.Join(it.Error(), it.Close()); err != nil {
			return Digest{}, 0, err
		}
	}
	return h.Digest, h.size, nil
}

// start returns the first key to read. The floor may have passed From since the last part, and
// only some replicas may have swept that version.
func (p *Part) start() []byte {
	from := []byte(p.From)
	if prefix, rev, err := keyspace.SplitVersionKey(from); err == nil && rev < p.Floor {
		return keyspace.AppendRevision(prefix, p.Floor)
	}
	return from
}

// spans returns what is compared, in the engine's order.
func (p *Part) spans() (spans []keyspace.Span) {
	if p.Shard.IsSystem() {
		spans = append(spans, p.metaSpan(keyspace.LeaseRecordKind(p.Shard)))
		for _, kind := range records {
			spans = append(spans, p.metaSpan(kind))
		}
	}
	if p.Shard == kv.SystemShard {
		return spans
	}
	return append(spans, keyspace.StoredVersionSpan(p.Shard, p.Keys),
		keyspace.HistorySpan(p.Shard, p.Floor+1, 0), keyspace.LeaseIndexSpans(p.Shard))
}

func (p *Part) metaSpan(kind keyspace.Kind) keyspace.Span {
	return keyspace.Span{
		Start: keyspace.MetaKey(nil, p.Shard, kind), End: keyspace.MetaKey(nil, p.Shard, kind+1),
	}
}

type hasher struct {
	Digest
	part *Part
	size int
	buf  []byte
}

// addAll adds pairs until the part is full. Of a key's versions at or below the floor it takes the
// one that a read at the floor returns.
func (h *hasher) addAll(it engine.Iterator) {
	for on := it.First(); on; {
		key := it.Key()
		prefix := h.compacted(key)
		if prefix == nil || it.ValueBytes() != keyspace.TombstoneBytes {
			if h.size >= h.part.Bytes {
				h.Next = string(key)
				return
			}
			h.add(key, it.Value())
		}
		if prefix == nil {
			on = it.Next()
			continue
		}
		h.buf = keyspace.AfterVersions(append(h.buf[:0], prefix...))
		on = it.NextUserKey(h.buf)
	}
}

// compacted returns the prefix of a version at or below the floor, and nil for any other key.
func (h *hasher) compacted(key []byte) []byte {
	if keyspace.Space(key[0]) != keyspace.SpaceVersion {
		return nil
	}
	if prefix, rev, err := keyspace.SplitVersionKey(key); err == nil && rev <= h.part.Floor {
		return prefix
	}
	return nil
}

func (h *hasher) add(key, value []byte) {
	h.buf = binary.AppendUvarint(h.buf[:0], uint64(len(key)))
	h.buf = append(binary.AppendUvarint(h.buf, uint64(len(value))), key...)
	h.Hash = crc32.Update(crc32.Update(h.Hash, castagnoli, h.buf), castagnoli, value)
	h.size += len(key) + len(value) + pairBytes
}
