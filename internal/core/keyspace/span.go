package keyspace

import (
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// Span is a range of the engine's keys, [Start, End); both are set. It
// converts to an engine.Span.
type Span struct {
	Start, End []byte
}

// Spans returns the spans of a shard with the keys of r: its metadata, and the
// versions, history and leases of its keys. They are sorted and do not overlap. The
// system shard has no user keys, whatever r is.
func Spans(shard kv.ShardID, r kv.Range) []Span {
	spans := []Span{MetaSpan(shard)}
	if shard != kv.SystemShard && !r.Empty() {
		spans = append(spans, StoredVersionSpan(shard, r))
	}
	return append(spans, HistorySpan(shard, 0, 0), shardSpan(SpaceLease, shard))
}

// Everything returns the span of all shards: all entries except the node's own.
func Everything() Span {
	return Span{Start: []byte{byte(SpaceMeta)}, End: []byte{byte(spaceEnd)}}
}

// MetaSpan holds the metadata of a shard.
func MetaSpan(shard kv.ShardID) Span {
	return shardSpan(SpaceMeta, shard)
}

// VersionSpan holds all versions of the default tenant's keys in r.
func VersionSpan(r kv.Range) Span {
	span := Span{Start: VersionPrefix(nil, r.Start), End: []byte{byte(SpaceVersion + 1)}}
	if r.End != nil {
		span.End = VersionPrefix(nil, r.End)
	}
	return span
}

// HistorySpan returns the span of a shard's history in the revisions [from, to); to 0
// is no upper bound.
func HistorySpan(shard kv.ShardID, from, to kv.Revision) Span {
	span := shardSpan(SpaceHistory, shard)
	if from > 0 {
		span.Start = HistoryKey(nil, shard, from, 0)
	}
	if to > 0 {
		span.End = HistoryKey(nil, shard, to, 0)
	}
	return span
}

func shardSpan(space Space, shard kv.ShardID) Span {
	span := Span{Start: shardPrefix(space, shard), End: []byte{byte(space + 1)}}
	if shard < math.MaxUint32 {
		span.End = shardPrefix(space, shard+1)
	}
	return span
}

func shardPrefix(space Space, shard kv.ShardID) []byte {
	s := uint32(shard)
	return []byte{byte(space), byte(s >> 24), byte(s >> 16), byte(s >> 8), byte(s)}
}
