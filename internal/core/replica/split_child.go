package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// A replica that lagged while its shard was split may continue from a snapshot, or be
// removed, and never apply the split itself. The child then has no replica on this
// node, but counts it as a voter. If another voter is lost as well, the child can't
// elect a leader. So this node first records which keys may go to children. When a
// candidate of such a child asks for a vote, CreateMissed creates the missing voter
// with an empty log, as if it had lagged from the start.

// missedKeys has keys that the replica id had before a snapshot, or before its
// deletion.
type missedKeys struct {
	kv.Range
	id kv.ReplicaID
}

// loadMissed reads the record of a replica's missed splits, empty if the record is of
// another replica.
func loadMissed(e engine.Reader, shard kv.ShardID, id kv.ReplicaID) (missedKeys, error) {
	m := missedKeys{id: id}
	value, err := e.Get(keyspace.NodeShardKey(keyspace.KindMissed, shard))
	if errors.Is(err, engine.ErrNotFound) {
		return missedKeys{}, nil
	}
	if err != nil {
		return missedKeys{}, err
	}
	in := recordReader{rest: value}
	other := kv.ReplicaID(in.number()) != id
	m.Start = bytes.Clone(in.string())
	if end := in.string(); len(end) > 0 {
		m.End = bytes.Clone(end)
	}
	if err := in.end("missed keys"); err != nil || other {
		return missedKeys{}, err
	}
	return m, nil
}

// NoteMissed records the keys that the shard gave up between this replica's state and a
// later snapshot. Installing the snapshot makes the record durable. Before Delete later is
// nil: the replica will miss all later splits.
func (r *Replica) NoteMissed(later *placement.Descriptor) error {
	before := &r.state.desc
	start := before.Start
	if later != nil {
		start = later.End
		if start == nil || before.End != nil && bytes.Compare(start, before.End) >= 0 {
			return nil
		}
	}
	if r.IsEmpty() || r.cfg.Shard.IsSystem() {
		return nil
	}
	e, shard := r.cfg.Engine, r.cfg.Shard
	m, err := loadMissed(e, shard, r.id)
	if err != nil {
		return err
	}
	if m.id == 0 {
		m = missedKeys{id: r.id, Range: kv.Range{End: before.End}}
	}
	b := e.NewBatch()
	value := appendString(binary.AppendUvarint(nil, uint64(m.id)), start)
	err = b.Set(keyspace.NodeShardKey(keyspace.KindMissed, shard), appendString(value, m.End))
	if err == nil {
		err = b.Commit()
	}
	if err != nil {
		return fmt.Errorf("shard %v: note the keys of missed splits: %w", shard, err)
	}
	return nil
}

// HasMissed reports whether the replica id of a shard here had a key, and missed the
// split that gave the key to another shard.
func HasMissed(e engine.Reader, shard kv.ShardID, id kv.ReplicaID, key []byte) (bool, error) {
	m, err := loadMissed(e, shard, id)
	if err != nil || m.id == 0 || !m.Contains(key) {
		return false, err
	}
	keys, ok, err := Keys(e, shard)
	return err == nil && !(ok && keys.Contains(key)), err
}

// CreateMissed creates the replica of a child whose first key is start. It returns nil
// if this node had one before: a deleted replica's votes are lost, so it must not vote
// again.
func CreateMissed(cfg Config, id kv.ReplicaID, start []byte) (*Replica, error) {
	if had, err := hasHad(cfg.Engine, cfg.Shard); had || err != nil {
		return nil, err
	}
	desc := placement.Descriptor{Shard: cfg.Shard, Start: start, End: start, NextReplica: id + 1}
	desc.Replicas = []placement.Replica{{ID: id, Node: cfg.Node, Incarnation: cfg.Incarnation}}
	b := cfg.Engine.NewBatch()
	err := putApplied(b, cfg.Shard, keyspace.KindApplied, keyspace.Applied{})
	if err == nil {
		err = putDescriptor(b, desc)
	}
	if err == nil {
		err = b.Commit()
	}
	if err == nil {
		err = cfg.Engine.Flush() // before it votes
	}
	if err != nil {
		return nil, fmt.Errorf("shard %v: create a replica: %w", cfg.Shard, err)
	}
	return createEmpty(cfg, id, &raftpb.HardState{})
}

// hasHad reports whether an engine has a replica of a shard, or has deleted one.
func hasHad(e engine.Reader, shard kv.ShardID) (bool, error) {
	_, err := e.Get(keyspace.NodeShardKey(keyspace.KindRemoved, shard))
	if errors.Is(err, engine.ErrNotFound) {
		_, err = e.Get(keyspace.MetaKey(nil, shard, keyspace.KindDescriptor))
	}
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// createEmpty creates a replica without state, except for its hard state (term and
// vote).
func createEmpty(cfg Config, id kv.ReplicaID, hard *raftpb.HardState) (*Replica, error) {
	r := newReplica(cfg, id, state{desc: placement.Descriptor{Shard: cfg.Shard}})
	return r, r.start(hard, 0)
}

// IsEmpty reports whether the replica has no state yet: it waits for a snapshot.
func (r *Replica) IsEmpty() bool { return r.state.applied.Index == 0 }
