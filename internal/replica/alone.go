package replica

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/raftlog"
	"go.etcd.io/raft/v3/raftpb"
)

// epochsSkipped exceeds the number of member changes that any replica has in its log
// but not applied yet. So none of them has an effect after MakeAlone.
const epochsSkipped = 1 << 20

// Recoverable returns a node's replica of a stored shard, with the ID 0 if it has none. That may
// be one which has applied its removal: it has all data up to there until a leader confirms that.
func Recoverable(
	e engine.Reader, d *placement.Descriptor, node kv.NodeID,
) (placement.Replica, error) {
	if own, listed := d.On(node); listed {
		return own, nil
	}
	return loadRemoved(e, d.Shard, node)
}

// MakeAlone writes into b that the replica in an engine is the only one of its shard,
// by the map with this version. It will elect itself, and commit its whole log, whose
// last index is last. But it keeps all its keys: no entry up to last splits it, or
// merges it, unless that is merge (MergesAlone). This breaks Raft's guarantees, which
// need a majority, so the other replicas must be lost for good.
func MakeAlone(
	b engine.Batch, e engine.Reader, shard kv.ShardID, self placement.Replica,
	version, last uint64, merge *placement.Merging,
) error {
	st, err := loadState(e, shard)
	if err != nil {
		return err
	}
	d := st.desc
	own, err := Recoverable(e, &d, self.Node)
	if err != nil {
		return err
	}
	if own.ID == 0 || own.Incarnation != self.Incarnation {
		return fmt.Errorf("%w: shard %v has no replica here", ErrNoState, shard)
	}
	own.Learner = false
	d.Replicas = []placement.Replica{own}
	d.Nodes, d.Preferred, d.MapVersion = []kv.NodeID{self.Node}, self.Node, version
	d.MemberEpoch += epochsSkipped
	if d.Split != nil {
		err = deleteIndexes(b, d.Split.Child)
	}
	d.Split, d.SplitsAfter = nil, last
	switch {
	case merge != nil:
		d.Merge = merge
	case d.HasTaken():
		d.MergesAfter = version
	default:
		d.Merge, d.MergesAfter = nil, version
	}
	return errors.Join(err, putDescriptor(b, d))
}

// BeginAgain writes into b an empty shard of a map with a single replica, in place of a
// lost one. Revisions below rev are compacted there.
func BeginAgain(
	b engine.Batch, m *placement.Map, shard kv.ShardID, self placement.Replica, rev kv.Revision,
) error {
	d := placement.NewDescriptor(*m.Shard(shard))
	d.Replicas[0].Incarnation, d.MapVersion = self.Incarnation, m.Version()
	d.Shared = m.System.Shared
	return BootstrapAt(b, d, rev, rev)
}

// Stored returns a shard's descriptor and last applied revision from an engine.
func Stored(e engine.Reader, shard kv.ShardID) (placement.Descriptor, kv.Revision, error) {
	st, err := loadState(e, shard)
	return st.desc, st.applied.Revision, err
}

// LastOracleMark returns the highest oracle mark of the system shard, applied or only in its log.
func LastOracleMark(e engine.Reader, log *raftlog.Log) (kv.Revision, error) {
	st, err := loadState(e, kv.SystemShard)
	if err != nil {
		return 0, err
	}
	last, err := loadRevision(e, kv.SystemShard, keyspace.KindOracle)
	if err != nil {
		return 0, err
	}
	g := log.Group(kv.SystemShard)
	err = eachUnapplied(g, &st, kindMark, func(_ uint64, body []byte) error {
		mark, err := decodeMark(body)
		last = max(last, mark)
		return err
	})
	return last, err
}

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
