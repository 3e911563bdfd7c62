package replica

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Revive writes into b that the replica on a node is the only voter of its shard, which
// has lost its majority. The shard stays in its cluster: it elects
// this replica, commits its whole log, and gets new replicas by the map.
//
// The replica takes an ID above all that the lost majority can have assigned. So it drops
// the messages of the other replicas, and tells those that ask that they were removed.
// known is the newest map of the node.
func Revive(
	b engine.Batch, e engine.Reader, log *raftlog.Log, shard kv.ShardID, node kv.NodeID,
	known *placement.Map,
) error {
	d, merge, err := lastMerge(e, log, shard)
	if err != nil {
		return err
	}
	if merge != d.Merge { // by an entry that is not applied yet
		return errMerging
	}
	own, err := Recoverable(e, &d, node)
	if err != nil {
		return err
	}
	if own.ID == 0 {
		return fmt.Errorf("%w: shard %v has no replica here", ErrNoState, shard)
	}
	own.ID, own.Learner = d.NextReplica+epochsSkipped, false
	d.Replicas, d.NextReplica = []placement.Replica{own}, own.ID+1
	d.MemberEpoch += epochsSkipped
	undoPlacing(&d, node, known)
	if err := undoSplit(b, e, log, &d); err != nil {
		return err
	}
	return putDescriptor(b, d)
}

// undoPlacing puts a shard that has followed a newer map than the known one back on the nodes of
// that. The newer map may be lost, and the shard would follow no other until one has a higher
// version. If it is left, the shard follows it again.
func undoPlacing(d *placement.Descriptor, node kv.NodeID, known *placement.Map) {
	s := known.Shard(d.Shard)
	if s == nil || len(s.Nodes) == 0 || d.MapVersion <= known.Version() {
		return
	}
	// In a map without members, only the newer version explains a copy on another node.
	if len(known.Nodes) > 0 || slices.Contains(s.Nodes, node) {
		*d = d.WithNodes(s.Nodes, known.Version())
	}
}

// undoSplit ends the preparation of a split, unless the log goes on to make it. The map that
// planned it may be lost, and nothing else would end it. If the plan is left, it begins again.
func undoSplit(b engine.Batch, e engine.Reader, log *raftlog.Log, d *placement.Descriptor) error {
	if err := CheckNoSplit(e, log, d.Shard); errors.Is(err, errSplitting) {
		return nil
	} else if err != nil {
		return err
	}
	last, err := LastEntry(e, log.Group(d.Shard), d.Shard)
	if err == nil && d.Split != nil {
		err = deleteIndexes(b, d.Split.Child)
	}
	d.Split, d.SplitsAfter = nil, last.Index
	return err
}

// CheckNoSplit returns an error if a replica would start a new shard once it is revived.
// Another replica that is left may have done that already, and have the same shard.
func CheckNoSplit(e engine.Reader, log *raftlog.Log, shard kv.ShardID) error {
	st, err := loadState(e, shard)
	if err != nil {
		return err
	}
	return eachUnapplied(log.Group(shard), &st, kindDivide, func(index uint64, _ []byte) error {
		if index <= st.desc.SplitsAfter {
			return nil
		}
		return errSplitting
	})
}

// CheckRevival returns an error if a replica can't be revived, because its keys might then
// belong to two shards or to none. m is the newest known map.
func CheckRevival(d *placement.Descriptor, m *placement.Map) error {
	switch s := m.Shard(d.Shard); {
	case d.Shard == kv.SystemShard:
	case d.IsFixed():
		return errMerging
	case s == nil && m.MergedShard(d.Shard) != nil, s != nil && s.Epoch > d.RangeEpoch:
		return errors.New("it has missed a split or a merge")
	}
	return nil
}

var (
	errMerging   = errors.New("it was being merged")
	errSplitting = errors.New("it was being split, and another copy may be further")
)

// epochsSkipped exceeds the number of member changes that any replica has in its log
// but not applied yet. So none of them has an effect after Revive.
const epochsSkipped = 1 << 20

// AppendOracleMark appends an oracle mark to the system shard's log without Raft, which
// is safe only for the shard's single replica. The caller syncs the log.
func AppendOracleMark(log *raftlog.Log, mark kv.Revision) error {
	return appendAlone(log, kv.SystemShard, appendMark(nil, mark))
}

// SkipRevisions makes a shard that numbers its own writes go on after a revision, by an effect
// without writes. It appends that as AppendOracleMark does, and leaves other shards alone.
func SkipRevisions(e engine.Reader, log *raftlog.Log, shard kv.ShardID, rev kv.Revision) error {
	st, err := loadState(e, shard)
	if err != nil || shard == kv.SystemShard || !HasOwnRevisions(&st.desc) {
		return err
	}
	return appendAlone(log, shard, appendEffect([]byte{kindEffects}, effect{rev: rev}))
}

// appendAlone appends an entry to the log of a shard's single replica.
func appendAlone(log *raftlog.Log, shard kv.ShardID, data []byte) error {
	g := log.Group(shard)
	last, _ := g.LastIndex()
	term, err := g.Term(last)
	if err != nil {
		return fmt.Errorf("log of shard %v: %w", shard, err)
	}
	return log.Append([]raftlog.Record{{
		Shard:   shard,
		Entries: []*raftpb.Entry{{Index: new(last + 1), Term: new(term), Data: data}},
	}})
}

// lastMerge returns a shard's descriptor, and its last merge after all entries of the
// log, nil if there is none.
func lastMerge(
	e engine.Reader, log *raftlog.Log, shard kv.ShardID,
) (placement.Descriptor, *placement.Merging, error) {
	st, err := loadState(e, shard)
	if err != nil {
		return st.desc, nil, err
	}
	merge := st.desc.Merge
	err = eachUnapplied(log.Group(shard), &st, kindMerge, func(index uint64, body []byte) error {
		m, err := decodeMerge(body)
		if err != nil {
			return errors.Join(kv.ErrCorrupt, err)
		}
		if m.step != mergeBegin || m.number > st.desc.MergesAfter {
			merge = m.after(merge, index)
		}
		return nil
	})
	return st.desc, merge, err
}

// after returns a shard's last merge after an entry that had an effect.
func (m *mergeRecord) after(merge *placement.Merging, index uint64) *placement.Merging {
	switch {
	case m.step == mergeBegin && (merge == nil || merge.Number < m.number):
		return &placement.Merging{Number: m.number, With: m.with, Gives: m.gives, Index: index}
	case merge == nil || merge.Number != m.number || merge.Done || m.step == mergeBegin:
		return merge
	case m.step == mergeGiveUp:
		return nil
	}
	next := *merge
	next.Done = true
	return &next
}
