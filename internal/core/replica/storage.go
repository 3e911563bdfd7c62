package replica

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
)

// state is a replica's state in the engine besides its data. It changes only together
// with the data (invariant 4).
type state struct {
	applied keyspace.Applied
	desc    placement.Descriptor
	// compacted is the compaction floor, 0 for none.
	compacted kv.Revision
}

// ErrNoState means that the engine has no state of a shard.
var ErrNoState = errors.New("replica: no state in the engine")

// loadState reads a shard's state, ErrNoState if there is none. The shard may be of another worker,
// which changes or deletes it meanwhile.
func loadState(r engine.Reader, shard kv.ShardID) (state, error) {
	if e, changes := r.(engine.Engine); changes {
		frozen := e.NewSnapshot()
		defer func() { _ = frozen.Close() }()
		r = frozen
	}
	var s state
	data, err := r.Get(keyspace.MetaKey(nil, shard, keyspace.KindDescriptor))
	if errors.Is(err, engine.ErrNotFound) {
		return s, ErrNoState
	}
	if err != nil {
		return s, fmt.Errorf("shard %v: descriptor: %w", shard, err)
	}
	if s.desc, err = placement.DecodeDescriptor(data); err != nil {
		return s, fmt.Errorf("shard %v: %w", shard, err)
	}
	if data, err = r.Get(keyspace.MetaKey(nil, shard, keyspace.KindApplied)); err != nil {
		return s, fmt.Errorf("shard %v: applied state: %w", shard, err)
	}
	if s.applied, err = keyspace.ParseApplied(data); err != nil {
		return s, fmt.Errorf("shard %v: %w", shard, err)
	}
	s.compacted, err = loadRevision(r, shard, keyspace.KindCompacted)
	return s, err
}

func loadRevision(r engine.Reader, shard kv.ShardID, kind keyspace.Kind) (kv.Revision, error) {
	data, err := r.Get(keyspace.MetaKey(nil, shard, kind))
	if errors.Is(err, engine.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, fmt.Errorf("shard %v: metadata %q: %w", shard, kind, err)
	}
	a, err := keyspace.ParseApplied(data)
	return a.Revision, err
}

// Bootstrap writes the first state of a shard into b: an empty shard at index
// 1 of term 1, at the first revision. Every founder of the cluster writes the same.
func Bootstrap(b engine.Batch, desc placement.Descriptor) error {
	return bootstrap(b, desc, kv.FirstRevision)
}

// BootstrapAt is Bootstrap for a shard restored from a backup: rev is the last
// revision, and compacted the oldest readable one, 0 for all. The caller writes the
// versions, and the history between the two.
func BootstrapAt(
	b engine.Batch, desc placement.Descriptor, compacted, rev kv.Revision,
) error {
	if compacted > 0 {
		floor := keyspace.Applied{Index: 1, Term: 1, Revision: compacted}
		if err := putApplied(b, desc.Shard, keyspace.KindCompacted, floor); err != nil {
			return err
		}
	}
	return bootstrap(b, desc, rev)
}

func bootstrap(b engine.Batch, desc placement.Descriptor, rev kv.Revision) error {
	first := keyspace.Applied{Index: 1, Term: 1, Revision: rev}
	if err := putApplied(b, desc.Shard, keyspace.KindApplied, first); err != nil {
		return err
	}
	if desc.Shard == kv.SystemShard {
		if err := putApplied(b, desc.Shard, keyspace.KindOracle, first); err != nil {
			return err
		}
	}
	return putDescriptor(b, desc)
}

func putApplied(b engine.Batch, s kv.ShardID, kind keyspace.Kind, a keyspace.Applied) error {
	return b.Set(keyspace.MetaKey(nil, s, kind), keyspace.AppendApplied(nil, a))
}

func putDescriptor(b engine.Batch, d placement.Descriptor) error {
	return b.Set(keyspace.MetaKey(nil, d.Shard, keyspace.KindDescriptor), d.Encode())
}

// storage is raft's view of stable storage: entries from the shared log, the rest from
// the replica's state.
type storage struct {
	*raftlog.Group
	g *group
	// hard is the initial hard state.
	hard *raftpb.HardState
}

var _ raft.Storage = (*storage)(nil)

// InitialState implements raft.Storage.
func (s *storage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return s.hard, s.g.state.desc.ConfState(), nil
}

// Snapshot implements raft.Storage. It describes the engine's current state; the data
// itself is streamed when raft sends the message.
func (s *storage) Snapshot() (*raftpb.Snapshot, error) {
	return s.g.snapshotMeta(), nil
}

// recoverLog makes a shard's log match its engine state after a restart. A snapshot is
// installed in the engine first, so the engine may be ahead of the log: then the log
// restarts after the snapshot. If the log has an older term than the applied entry,
// this replica never voted in the newer one, so raising the term loses no vote.
func recoverLog(g *raftlog.Group, s state) (*raftlog.Record, *raftpb.HardState, error) {
	hard := g.HardState()
	first, _ := g.FirstIndex()
	if s.applied.Index+1 < first {
		return nil, nil, fmt.Errorf("%w: shard %v: the log begins at index %d, "+
			"but the engine has applied only up to %d", kv.ErrCorrupt, s.desc.Shard, first,
			s.applied.Index)
	}
	fixed := &raftpb.HardState{
		Term: new(hard.GetTerm()), Vote: new(hard.GetVote()), Commit: new(hard.GetCommit()),
	}
	last, _ := g.LastIndex()
	term, err := g.Term(s.applied.Index)
	var reset *raftlog.Record
	if last < s.applied.Index || err != nil || term != s.applied.Term {
		reset = &raftlog.Record{
			Shard: s.desc.Shard,
			Reset: &raftlog.Position{Index: s.applied.Index, Term: s.applied.Term},
			Hard:  fixed,
		}
		last = s.applied.Index
	}
	if fixed.GetTerm() < s.applied.Term {
		fixed.Term, fixed.Vote = new(s.applied.Term), new(uint64(0))
	}
	fixed.Commit = new(min(max(fixed.GetCommit(), s.applied.Index), last))
	return reset, fixed, nil
}
