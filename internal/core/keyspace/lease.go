package keyspace

import (
	"encoding/binary"
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const leaseBytes = 8

// LeaseMetaKey appends the key of a shard's metadata on a lease: in the system
// shard its LeaseRecord, in a data shard its LeaseState.
func LeaseMetaKey(buf []byte, shard kv.ShardID, lease kv.LeaseID) []byte {
	buf = MetaKey(buf, shard, KindLease)
	return binary.BigEndian.AppendUint64(buf, uint64(lease))
}

// LeaseRecordKind returns the kind of a system shard's LeaseRecords. A tenant's shard has
// LeaseStates too.
func LeaseRecordKind(shard kv.ShardID) Kind {
	if shard.IsTenant() {
		return KindGranted
	}
	return KindLease
}

// LeaseRecordKey appends the key of a LeaseRecord in a system shard.
func LeaseRecordKey(buf []byte, shard kv.ShardID, lease kv.LeaseID) []byte {
	return binary.BigEndian.AppendUint64(MetaKey(buf, shard, LeaseRecordKind(shard)), uint64(lease))
}

// ParseLeaseMetaSuffix returns the lease of a suffix from ParseMetaKey.
func ParseLeaseMetaSuffix(suffix []byte) (kv.LeaseID, error) {
	if len(suffix) != leaseBytes {
		return 0, corrupt("not a lease's metadata key", suffix)
	}
	return kv.LeaseID(binary.BigEndian.Uint64(suffix)), nil
}

// LeaseMetaSpan returns the span of a shard's metadata on all leases, ordered by their
// ids.
func LeaseMetaSpan(shard kv.ShardID) Span {
	return Span{
		Start: MetaKey(nil, shard, KindLease), End: MetaKey(nil, shard, KindLease+1),
	}
}

// LeaseIndexKey appends the entry of a key of shard attached to a lease.
func LeaseIndexKey(buf []byte, shard kv.ShardID, lease kv.LeaseID, key []byte) []byte {
	return appendEscaped(leaseIndexPrefix(buf, shard, lease), key)
}

func leaseIndexPrefix(buf []byte, shard kv.ShardID, lease kv.LeaseID) []byte {
	buf = append(buf, byte(SpaceLease))
	buf = binary.BigEndian.AppendUint32(buf, uint32(shard))
	return binary.BigEndian.AppendUint64(buf, uint64(lease))
}

// LeaseIndexSpan returns the span of a shard's keys that are attached to a lease, in
// key order.
func LeaseIndexSpan(shard kv.ShardID, lease kv.LeaseID) Span {
	span := shardSpan(SpaceLease, shard)
	span.Start = leaseIndexPrefix(nil, shard, lease)
	if uint64(lease) < math.MaxUint64 {
		span.End = leaseIndexPrefix(nil, shard, lease+1)
	}
	return span
}

// LeaseIndexSpans returns the span of a shard's keys that are attached to any lease.
func LeaseIndexSpans(shard kv.ShardID) Span { return shardSpan(SpaceLease, shard) }

// ParseLeaseIndexKey is the inverse of LeaseIndexKey. The key aliases b unless it has a
// zero byte in it.
func ParseLeaseIndexKey(b []byte) (shard kv.ShardID, lease kv.LeaseID, key []byte, err error) {
	const head = 1 + shardBytes + leaseBytes
	if len(b) < head || Space(b[0]) != SpaceLease {
		return 0, 0, nil, corrupt("not a key of the lease index", b)
	}
	length, plain, err := escapedLen(b[head:])
	if err != nil {
		return 0, 0, nil, err
	}
	if length != len(b)-head {
		return 0, 0, nil, corrupt("a key that goes on after its end", b)
	}
	shard = kv.ShardID(binary.BigEndian.Uint32(b[1:]))
	lease = kv.LeaseID(binary.BigEndian.Uint64(b[1+shardBytes:]))
	return shard, lease, unescape(b[head:], plain), nil
}

// LeaseRecord is the stored form of a lease in the system shard.
type LeaseRecord struct {
	// GrantID distinguishes the lease from earlier ones with the same ID, which have
	// lower GrantIDs. It is not 0.
	GrantID uint64
	// TTLSeconds is the time to live, LeftMillis the remaining time when the record was
	// written.
	TTLSeconds int64
	LeftMillis int64
	// Revoking means that the lease is being revoked, which can't be stopped.
	Revoking bool
	// Shards are the shards in which keys may be attached to it, ascending.
	Shards []kv.ShardID
	// FirstFuture, if not 0, is the lowest ID of a shard that may have inherited such
	// keys in a split.
	FirstFuture kv.ShardID
}

const (
	flagRevoking = 1
	// futureBase is added to FirstFuture. Earlier versions read the sum as the ID of a
	// shard that no longer exists, and keep it.
	futureBase = 1 << 31
)

// AppendLeaseRecord appends the encoding of l:
//
//	flags:byte grantID:uvarint ttl:uvarint left:uvarint shard:uvarint … [future:uvarint]
func AppendLeaseRecord(buf []byte, l LeaseRecord) []byte {
	flags := byte(0)
	if l.Revoking {
		flags = flagRevoking
	}
	buf = binary.AppendUvarint(append(buf, flags), l.GrantID)
	buf = binary.AppendUvarint(buf, uint64(l.TTLSeconds))
	buf = binary.AppendUvarint(buf, uint64(l.LeftMillis))
	for _, shard := range l.Shards {
		buf = binary.AppendUvarint(buf, uint64(shard))
	}
	if l.FirstFuture != 0 {
		buf = binary.AppendUvarint(buf, futureBase+uint64(l.FirstFuture))
	}
	return buf
}

// ParseLeaseRecord is the inverse of AppendLeaseRecord.
func ParseLeaseRecord(b []byte) (LeaseRecord, error) {
	if len(b) == 0 || b[0] > flagRevoking {
		return LeaseRecord{}, corrupt("a lease with unknown flags", b)
	}
	in := reader{rest: b[1:]}
	l := LeaseRecord{
		Revoking:   b[0] == flagRevoking,
		GrantID:    in.number(1, math.MaxUint64),
		TTLSeconds: int64(in.number(1, kv.LeaseTTLMax)),
		LeftMillis: int64(in.number(0, kv.LeaseTTLMax*1000)),
	}
	lowest := uint64(0)
	for len(in.rest) > 0 {
		shard := in.number(lowest, math.MaxUint32)
		if shard > futureBase && len(in.rest) == 0 {
			l.FirstFuture = kv.ShardID(shard - futureBase)
			break
		}
		l.Shards = append(l.Shards, kv.ShardID(shard))
		lowest = shard + 1
	}
	if in.bad {
		return LeaseRecord{}, corrupt("a bad lease", b)
	}
	return l, nil
}

// LeaseState is a data shard's state of a lease: keys may be attached to it, or, with
// Closing, no more keys may be.
type LeaseState struct {
	// GrantID distinguishes the lease from earlier ones with the same ID.
	GrantID uint64
	Closing bool
}

// Follows reports whether m supersedes old: it belongs to a later grant, or closes the
// same one.
func (m LeaseState) Follows(old LeaseState) bool {
	return m.GrantID > old.GrantID || m.GrantID == old.GrantID && m.Closing && !old.Closing
}

// AppendLeaseState appends the encoding of m: a byte that is 1 if Closing, then GrantID
// as a uvarint.
func AppendLeaseState(buf []byte, m LeaseState) []byte {
	closing := byte(0)
	if m.Closing {
		closing = 1
	}
	return binary.AppendUvarint(append(buf, closing), m.GrantID)
}

// ParseLeaseState is the inverse of AppendLeaseState.
func ParseLeaseState(b []byte) (LeaseState, error) {
	if len(b) == 0 || b[0] > 1 {
		return LeaseState{}, corrupt("a state of a lease with unknown flags", b)
	}
	in := reader{rest: b[1:]}
	m := LeaseState{Closing: b[0] == 1, GrantID: in.number(1, math.MaxUint64)}
	if in.bad || len(in.rest) > 0 {
		return LeaseState{}, corrupt("a bad state of a lease", b)
	}
	return m, nil
}
