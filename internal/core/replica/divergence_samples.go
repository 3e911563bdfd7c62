package replica

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/bits"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// sample describes a committed entry. sum is 0 unless it is one more than the CRC of its data.
type sample struct{ index, term, sum uint64 }

// contradicts reports whether no log can have both entries. Terms never fall within a log.
func (a sample) contradicts(b sample) bool {
	return a.index >= b.index && a.term < b.term || a.index <= b.index && a.term > b.term ||
		a.index == b.index && a.sum != b.sum && min(a.sum, b.sum) > 0
}

// logSamples outlast the log, so that the receiver of a snapshot can compare histories. They are
// the entries on both sides of each change of term, and those 1, 2, 4, ... entries into a term.
// They belong to the node, and a snapshot does not replace them.
type logSamples struct {
	noops
	*group
	list []sample
	// first is the last sample without a sum: the first entry of its term.
	first sample
}

const samplesMax = 256

func samplesKey(shard kv.ShardID) []byte {
	return keyspace.NodeShardKey(keyspace.KindSamples, shard)
}

func (s *logSamples) load() error {
	s.list, s.first = nil, sample{}
	data, err := s.cfg.Engine.Get(samplesKey(s.cfg.Shard))
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	// An earlier release may replace the replica, and leave its samples.
	if owner, list := decodeSamples(data); owner == s.id {
		s.add(list...)
	}
	return err
}

func (s *logSamples) add(more ...sample) {
	for _, one := range more {
		if s.list = append(s.list, one); one.sum == 0 {
			s.first = one
		}
	}
	s.list = s.list[max(len(s.list)-samplesMax, 0):]
}

// note is called for each entry, before it counts as applied.
func (s *logSamples) note(b engine.Batch, e *raftpb.Entry) error {
	switch at := (sample{index: e.GetIndex(), term: e.GetTerm()}); {
	case at.term != s.state.applied.Term:
		s.add(s.applied(), at)
	case at.term == s.first.term && bits.OnesCount64(at.index-s.first.index) == 1:
		at.sum = 1 + uint64(crc32.ChecksumIEEE(e.GetData()))
		s.add(at)
	default:
		return nil
	}
	return b.Set(samplesKey(s.cfg.Shard), s.encode())
}

func (s *logSamples) applied() sample {
	return sample{index: s.state.applied.Index, term: s.state.applied.Term}
}

// contradiction returns one of another replica's encoded samples that contradicts this replica.
func (s *logSamples) contradiction(encoded []byte) (_ sample, found bool) {
	_, theirs := decodeSamples(encoded)
	for _, one := range theirs {
		if one.contradicts(s.applied()) || slices.ContainsFunc(s.list, one.contradicts) {
			return one, true
		}
	}
	return sample{}, false
}

func (s *logSamples) encode() []byte {
	buf := binary.AppendUvarint(nil, uint64(s.id))
	for _, one := range s.list {
		for _, n := range [...]uint64{one.index, one.term, one.sum} {
			buf = binary.AppendUvarint(buf, n)
		}
	}
	return buf
}

// decodeSamples returns nothing for malformed data.
func decodeSamples(data []byte) (owner kv.ReplicaID, list []sample) {
	var numbers []uint64
	for n, size := binary.Uvarint(data); size > 0; n, size = binary.Uvarint(data) {
		numbers, data = append(numbers, n), data[size:]
	}
	if len(data) > 0 || len(numbers)%3 != 1 {
		return 0, nil
	}
	for n := range slices.Chunk(numbers[1:], 3) {
		list = append(list, sample{n[0], n[1], n[2]})
	}
	return kv.ReplicaID(numbers[0]), list
}
