package keyspace

import (
	"encoding/binary"
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

// RecordSpan returns the keys of a record. Start is its own, and those of its tails follow.
func RecordSpan(shard kv.ShardID, name kv.RecordName) Span {
	return Span{
		Start: MetaKey(nil, shard, KindRecord, byte(name)),
		End:   RecordTailKey(shard, name, math.MaxUint64),
	}
}

// RecordTailKey returns the key of what a version has appended to a record.
func RecordTailKey(shard kv.ShardID, name kv.RecordName, version uint64) []byte {
	return binary.BigEndian.AppendUint64(MetaKey(nil, shard, KindRecord, byte(name)), version)
}

// AppendRecord appends the value of a record of the cluster, or of a tail.
func AppendRecord(buf []byte, r kv.Record) []byte {
	return append(binary.AppendUvarint(buf, r.Version), r.Data...)
}

// ParseRecord is the inverse of AppendRecord. The data aliases b.
func ParseRecord(b []byte) (kv.Record, error) {
	version, n := binary.Uvarint(b)
	if n <= 0 || version == 0 {
		return kv.Record{}, corrupt("not a record of the cluster", b)
	}
	return kv.Record{Version: version, Data: b[n:]}, nil
}
