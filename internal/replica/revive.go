package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/raftlog"
)

// Revive writes into b that the replica on a node is the only voter of its shard, which
// has lost its majority. Unlike after MakeAlone, the shard stays in its cluster: it elects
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
