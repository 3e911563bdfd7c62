package replica

import (
	"encoding/binary"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
)

// The payload of a log entry is a kind byte and its body:
//
//	1  effects   repeated: seq uvarint, revision uvarint, writes (mvcc.AppendWrites)
//	2  mark      revision uvarint: the oracle's mark, in the system shard
//	3  prepare   locks of a transaction over several shards (txn_record.go)
//	4  decide    its outcome, in its primary shard
//	5  resolve   its outcome, in another shard
//	6  forget    old outcomes to delete
//	7  floor     revision uvarint: the compaction floor
//	8  leases    batch uvarint, repeated: lease uvarint, length uvarint, record
//	             (keyspace.LeaseRecord; empty for an ended lease)
//	9  states    repeated: lease uvarint, 0 active, 1 closing or 2 forgotten,
//	             grantID uvarint
//	10 alarm     seq uvarint, 1 to raise or 0 to clear, node uvarint, kind byte
//	11 clear     a part of a range that a transaction deletes (txn_clear.go)
//	12 record    seq uvarint, name uvarint, version to replace uvarint, data
//	13 map       seq uvarint, the cluster's next map (placement.Map.Encode)
//	14 split     child uvarint, key: prepare to give the keys from there on to a child
//	15 divide    child uvarint: the child has these keys now
//	16 clear put keys of such a range to delete before the others (txn_clear_put.go)
//	17 merge     a step of a merge with another shard (merge.go)
//	18 decide    as 4, with the effect of a batch of transactions (mvcc.AppendBatch)
//	19 resolve   as 5, likewise
//	20 follow    a change of the mode, or revisions of another cluster (follow.go)
//	21 map       as 13, once the cluster has had a tenant
//	22 fence     seq uvarint, the version of a map uvarint, splits uvarint (fence.go)
//	23 prepare   as 3, with long values, to which the effects of its outcome refer
//	24 append    as 12, with data that follows the record's
//
// The proposer assigns seq: with the entry's term, it identifies the request that the
// effect answers. A kind's number never changes its meaning. An unknown one stops the
// replica, because skipping an entry would let replicas diverge. So a new kind needs a row in
// package feature.
const (
	kindEffects = 1
	kindMark    = 2
	kindPrepare = 3
	kindDecide  = 4
	kindResolve = 5
	kindForget  = 6
	kindFloor   = 7
	kindLeases  = 8

	kindLeaseStates = 9
	kindAlarm       = 10
	kindClear       = 11
	kindRecord      = 12
	kindMap         = 13
	kindSplit       = 14
	kindDivide      = 15
	kindClearPut    = 16
	kindMerge       = 17

	kindDecideBatch  = 18
	kindResolveBatch = 19
	kindFollow       = 20
	kindTenantMap    = 21 // the same as kindMap, in logs of earlier releases
	kindFence        = 22

	kindPrepareValues = 23
	kindRecordTail    = 24
)

// effect is one transaction's writes, as the log holds it.
type effect struct {
	seq    uint64
	rev    kv.Revision
	writes []mvcc.Write
}

func appendEffect(buf []byte, e effect) []byte {
	buf = binary.AppendUvarint(buf, e.seq)
	buf = binary.AppendUvarint(buf, uint64(e.rev))
	return mvcc.AppendWrites(buf, e.writes)
}

// decodeEffect decodes one effect; the result aliases data.
func decodeEffect(data []byte) (e effect, rest []byte, err error) {
	seq, n := binary.Uvarint(data)
	if n <= 0 {
		return e, nil, fmt.Errorf("%w: log entry: sequence number", kv.ErrCorrupt)
	}
	data = data[n:]
	rev, n := binary.Uvarint(data)
	if n <= 0 || rev > uint64(kv.RevisionMax) {
		return e, nil, fmt.Errorf("%w: log entry: revision", kv.ErrCorrupt)
	}
	writes, rest, err := mvcc.DecodeWrites(data[n:])
	if err != nil {
		return e, nil, fmt.Errorf("log entry: %w", err)
	}
	return effect{seq: seq, rev: kv.Revision(rev), writes: writes}, rest, nil
}

// decodeEffects decodes all effects of an entry.
func decodeEffects(data []byte) ([]effect, error) { return appendDecodedEffects(nil, data) }

func appendDecodedEffects(effects []effect, data []byte) (_ []effect, err error) {
	for len(data) > 0 && err == nil {
		var e effect
		e, data, err = decodeEffect(data)
		effects = append(effects, e)
	}
	return effects, err
}
