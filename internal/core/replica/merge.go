package replica

import (
	"encoding/binary"
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A merge takes entries in the logs of two shards, the source and the target before it:
//
//	target begins ────────────────────────────────────> takes ──> copies the history
//	source         begins ──> drains ──> gives ──> asks ──┘
//
// From its beginning on, neither shard may add or remove replicas, so that each replica
// of the target has one of the source on the same node. Once the source has given its
// keys, it serves no requests. The target's replica applies its entry only after the
// source's replica on the same node has given the keys.
//
// The versions of keys stay in place, as with a split. The rest is moved afterwards
// (merge_move.go).
//
// An entry in the source's log can abort the merge, if it comes before the entry that
// gives the keys.

// mergeStep is the step of a merge that an entry does.
type mergeStep uint64

const (
	mergeBegin mergeStep = iota
	mergeGiveUp
	mergeGive
	mergeTake
)

// mergeRecord is an entry for a merge.
type mergeRecord struct {
	step   mergeStep
	number uint64
	// For mergeBegin, with is the other shard, and gives means that this one gives its
	// keys. The entry has no effect if the shard's members have changed since epoch.
	with  kv.ShardID
	gives bool
	epoch uint64
}

func appendMerge(m *mergeRecord) []byte {
	buf := binary.AppendUvarint([]byte{kindMerge}, uint64(m.step))
	buf = binary.AppendUvarint(buf, m.number)
	if m.step != mergeBegin {
		return buf
	}
	buf = appendFlag(appendShard(buf, m.with), m.gives)
	return binary.AppendUvarint(buf, m.epoch)
}

func decodeMerge(body []byte) (*mergeRecord, error) {
	in := recordReader{rest: body}
	m := &mergeRecord{step: mergeStep(in.number()), number: in.number()}
	if m.step == mergeBegin {
		m.with, m.gives, m.epoch = in.shard(), in.flag(), in.number()
	}
	in.bad = in.bad || m.step > mergeTake
	return m, in.end("merge")
}

// isUnderWay reports whether a merge has begun here, and this shard has not given or
// taken the keys yet.
func (m *mergeRecord) isUnderWay(d *placement.Descriptor) bool {
	return d.Merge != nil && d.Merge.Number == m.number && !d.Merge.Done
}

// applyMerge does the next step of a merge. An outdated step has no effect.
func (r *Replica) applyMerge(b engine.Batch, e *raftpb.Entry, body []byte) error {
	m, err := decodeMerge(body)
	if err != nil {
		return err
	}
	d := &r.state.desc
	underWay := m.isUnderWay(d)
	switch {
	case m.step == mergeBegin && !d.IsFixed() && d.Split == nil && m.number > d.MergesAfter &&
		m.epoch == d.MemberEpoch && !(d.Merge != nil && d.Merge.Number >= m.number):
		d.Merge = &placement.Merging{
			Number: m.number, With: m.with, Gives: m.gives, Index: e.GetIndex(),
		}
	case m.step == mergeGiveUp && !(d.Merge != nil && d.Merge.Number >= m.number && d.Merge.Done):
		if d.MergesAfter = max(d.MergesAfter, m.number); underWay {
			d.Merge = nil
		}
	case m.step == mergeGive && underWay && d.Merge.Gives:
		merge := *d.Merge
		merge.Done = true
		d.Merge, r.mergeSource.gave = &merge, true
	case m.step == mergeTake && underWay && !d.Merge.Gives:
		return r.mergeTarget.take(b, e)
	default:
		return nil
	}
	return putDescriptor(b, *d)
}

// mergeProposal is the last entry that a leader proposed for a merge.
type mergeProposal struct {
	step   mergeStep
	number uint64
	at     wire.Instant
}

// mergeAgain is the time after which an entry without effect is proposed again.
const mergeAgain = timing.Commit / 10

// isDue reports whether an entry may be proposed.
func (p *mergeProposal) isDue(now wire.Instant, m *mergeRecord, t *Timing) bool {
	return p.step != m.step || p.number != m.number || now >= p.at+t.Of(mergeAgain)
}

// takenKey is the key of the target's note that it has the keys of a source on the same
// node: takenUncopied, or takenWhole once the source's history is copied.
func takenKey(source kv.ShardID) []byte {
	return keyspace.MetaKey(nil, source, keyspace.KindTaken)
}

const (
	takenUncopied byte = iota
	takenWhole
)

// isWhole reports whether a value of takenKey says that nothing is left to copy.
func isWhole(state []byte, err error) bool {
	return err == nil && len(state) == 1 && state[0] == takenWhole
}

// isTaken reports whether the keys of a shard in an engine now belong to another shard.
func isTaken(e engine.Reader, source kv.ShardID) (bool, error) {
	_, err := e.Get(takenKey(source))
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// IsGiven reports whether the keys of a shard in an engine belong to its merge target. The
// target may have got them with a snapshot, without applying the merge.
func IsGiven(e engine.Reader, source *placement.Descriptor) (bool, error) {
	if !source.HasGiven() {
		return false, nil
	}
	target, err := loadState(e, source.Merge.With)
	if errors.Is(err, ErrNoState) {
		return isTaken(e, source.Shard)
	}
	if err != nil {
		return false, err
	}
	return isGivenTo(e, source.Shard, &target.desc)
}

// isGivenTo reports whether the keys of a shard in an engine now belong to target, or
// will be replaced by its snapshot: target then has a replica here that existed at the
// merge.
func isGivenTo(e engine.Reader, source kv.ShardID, target *placement.Descriptor) (bool, error) {
	if taken, err := isTaken(e, source); taken || err != nil {
		return taken, err
	}
	if !target.HasTaken() || target.Merge.With != source {
		return false, nil
	}
	_, here, err := Keys(e, target.Shard)
	if err != nil || !here {
		return false, err
	}
	st, err := loadState(e, source)
	return err == nil && st.desc.HasGiven() && st.desc.Merge.Number == target.Merge.Number, err
}

// AwaitedSource returns the merge source that a snapshot of target must wait for, or 0. The
// snapshot is durable at once, so the source's replica must first have given its keys durably.
func AwaitedSource(e engine.Engine, target *placement.Descriptor) (kv.ShardID, error) {
	source := target.Merge.With
	if _, err := loadState(e, source); err != nil {
		if errors.Is(err, ErrNoState) {
			err = nil
		}
		return 0, err
	}
	data, err := e.DurableGet(keyspace.MetaKey(nil, source, keyspace.KindDescriptor))
	if errors.Is(err, engine.ErrNotFound) {
		return source, nil
	}
	if err != nil {
		return source, err
	}
	d, err := placement.DecodeDescriptor(data)
	if d.HasGiven() {
		return 0, err
	}
	return source, err
}

// IsMovingTo reports whether a replica of target in an engine still moves source's entries. One
// that its shard has removed may do so after all others are done, and serve watches meanwhile.
func IsMovingTo(e engine.Reader, source, target kv.ShardID) (bool, error) {
	state, err := e.Get(takenKey(source))
	if errors.Is(err, engine.ErrNotFound) || isWhole(state, err) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	st, err := loadState(e, target)
	if errors.Is(err, ErrNoState) {
		return false, nil
	}
	return err == nil && st.desc.HasTaken() && st.desc.Merge.With == source, err
}

// DeleteMerged is Delete for a merged shard, once all replicas of the target
// have its keys.
func DeleteMerged(e engine.Engine, shard kv.ShardID) error {
	st, err := loadState(e, shard)
	if err != nil {
		return err
	}
	keys := kv.Range{End: []byte{}} // none: they belong to the other shard
	taken, err := isTaken(e, shard)
	if !taken && err == nil {
		other := kv.ShardID(0)
		if other, err = Overlapping(e, &st.desc); other == 0 {
			keys = st.desc.Range() // the other shard has no replica here any more
		}
	}
	if err != nil {
		return err
	}
	return deleteState(e, &st.desc, keys)
}

// of returns a group for another shard in the same engine, to read its metadata.
func (g *group) of(shard kv.ShardID) *group {
	other := &group{cfg: g.cfg}
	other.cfg.Shard = shard
	return other
}
