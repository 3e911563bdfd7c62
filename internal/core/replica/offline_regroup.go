package replica

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Split splits a replica after Replay, unless that is done. It drops the replica's locks, since
// they may cover keys on both sides.
func (s Stopped) Split(
	e engine.Engine, log *raftlog.Log, shard kv.ShardID, split placement.Split,
) error {
	st, err := loadState(e, shard)
	if errors.Is(err, ErrNoState) || err == nil && !st.desc.Range().Contains(split.At) {
		return nil
	}
	if err != nil {
		return err
	}
	self, err := Recoverable(e, &st.desc, s.Node)
	self.Learner = false
	st.desc.Split, st.desc.Replicas = &split, []placement.Replica{self}
	b := e.NewBatch()
	for _, kind := range []keyspace.Kind{keyspace.KindPrepare, keyspace.KindClearing} {
		err = errors.Join(err,
			b.DeleteRange(keyspace.MetaKey(nil, shard, kind), keyspace.MetaKey(nil, shard, kind+1)))
	}
	err = commitUnless(b, err, putDescriptor(b, st.desc), RepairLog(e, log, shard))
	if err != nil {
		return err
	}
	r, err := s.open(e, log.Group(shard), shard)
	if err != nil {
		return err
	}
	for r.splits.work(new(Output)) {
	}
	b, divide := e.NewBatch(), appendShard(nil, split.Child)
	return commitUnless(b, r.splits.applyDivide(b, new(raftpb.Entry), divide))
}

// Regroup writes into b that a replayed replica is a member of the new Raft group d, whose log
// begins after a position. All members must have the same data. If the shard assigns revisions, it
// continues after rev, or after its last one if that is higher.
func Regroup(
	b engine.Batch, e engine.Reader, d placement.Descriptor, at raftlog.Position, rev kv.Revision,
) error {
	st, err := loadState(e, d.Shard)
	if err != nil {
		return err
	}
	st.applied.Index, st.applied.Term = at.Index, at.Term
	skipped := keyspace.Applied{Index: at.Index, Term: at.Term, Revision: rev}
	if d.Shard == kv.SystemShard {
		err = putApplied(b, d.Shard, keyspace.KindOracle, skipped)
	} else if HasOwnRevisions(&d) {
		st.applied.Revision = max(st.applied.Revision, rev)
	}
	return errors.Join(err, putApplied(b, d.Shard, keyspace.KindApplied, st.applied),
		putDescriptor(b, d), b.Delete(samplesKey(d.Shard)),
		b.Delete(quarantineKey(d.Shard))) // an operator has chosen this data
}

// RemoveUnusedLogs flushes an engine, and removes the logs of the shards that it does not have.
func RemoveUnusedLogs(e engine.Engine, log *raftlog.Log) error {
	if err := e.Flush(); err != nil {
		return err
	}
	for _, shard := range log.Groups() {
		_, err := loadState(e, shard)
		if errors.Is(err, ErrNoState) {
			err = log.Remove(shard)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
