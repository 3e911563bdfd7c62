package replica

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Retire ends a replica that its shard has removed, so that Delete may follow. It
// returns false if that is too early: a save is pending, or this replica still believes
// that it leads, and has not given its keys to another shard. After it returns true,
// the replica must not be used.
func (r *Replica) Retire(out *Output) bool {
	return (!r.role.leader || r.state.desc.HasGiven()) && !r.Quarantine().keepsData() &&
		r.RetireAny(out)
}

// RetireAny is Retire for a shard that no longer exists, so it ends a leader too.
func (r *Replica) RetireAny(out *Output) bool {
	if r.role.installing > 0 || len(r.outbox.saves) > 0 {
		return false
	}
	r.snapshots.dropReceived()
	r.stepDown(out)
	for _, txn := range r.proposals.inflight {
		r.fail(txn.origin, kv.ErrUncertain, out)
	}
	for _, poll := range r.feed.waiting {
		r.answer(poll.origin, &wire.Response{Code: wire.CodeRetry}, out)
	}
	return true
}

// putRemoved records the ID of this replica, which its descriptor no longer lists. It must go on
// voting, also after a restart, until a leader confirms the removal: the other replicas may
// crash before they have saved that commit.
func (g *group) putRemoved(b engine.Batch) error {
	value := binary.AppendUvarint(nil, uint64(g.id))
	value = binary.AppendUvarint(value, uint64(g.cfg.Incarnation))
	return b.Set(keyspace.NodeShardKey(keyspace.KindRemoved, g.cfg.Shard), value)
}

// isLastVoter reports whether this replica was removed, and a candidate is the only voter left.
// That one gets its vote even with a shorter log, since a removed replica can't campaign itself.
// It has all that is committed: nothing was committed without it.
func (g *group) isLastVoter(candidate kv.ReplicaID) bool {
	d := &g.state.desc
	rep, ok := d.Replica(candidate)
	return ok && !rep.Learner && d.Voters() == 1 && d.IsRemoved(g.id)
}

// succeedRemoved makes the only voter campaign if its leader was removed, which happens when a new
// leader commits its own removal. Nobody else could be elected, so no random timeout is needed.
func (m *Members) succeedRemoved(now wire.Instant) {
	d := &m.state.desc
	if m.role.lead == 0 || m.HearsLeader(now) || !d.IsRemoved(m.role.lead) || d.Voters() != 1 {
		return
	}
	if self, ok := d.Replica(m.id); ok && !self.Learner {
		m.Campaign()
	}
}

// removedID returns the ID that putRemoved has recorded, 0 if there is none.
func removedID(cfg *Config) (kv.ReplicaID, error) {
	removed, err := loadRemoved(cfg.Engine, cfg.Shard, cfg.Node)
	if err != nil || removed.Incarnation != cfg.Incarnation {
		return 0, err
	}
	return removed.ID, nil
}

// loadRemoved returns the replica that putRemoved has recorded, with the ID 0 if there is none.
func loadRemoved(e engine.Reader, shard kv.ShardID, node kv.NodeID) (placement.Replica, error) {
	removed := placement.Replica{Node: node}
	value, err := e.Get(keyspace.NodeShardKey(keyspace.KindRemoved, shard))
	if errors.Is(err, engine.ErrNotFound) || err == nil && len(value) == 0 {
		return removed, nil
	}
	if err != nil {
		return removed, err
	}
	in := recordReader{rest: value}
	removed.ID, removed.Incarnation = kv.ReplicaID(in.number()), kv.Incarnation(in.number())
	return removed, in.end("removed replica")
}

// Presence is what a directory has of a shard.
type Presence uint8

const (
	// Absent is no replica, or one of another incarnation.
	Absent Presence = iota
	// Present is a replica that Open starts. It may wait for its removal to be confirmed.
	Present
	// Leftover is data without a replica, which Remove deletes. For example, a replica that
	// was removed has applied a split afterwards.
	Leftover
)

// PresenceOf tells what a directory has of a shard.
func PresenceOf(cfg Config) (Presence, error) {
	st, err := loadState(cfg.Engine, cfg.Shard)
	if errors.Is(err, ErrNoState) {
		return Absent, nil
	}
	if err != nil {
		return Absent, err
	}
	id, err := ownID(&cfg, &st.desc)
	if id != 0 || err != nil {
		return Present, err
	}
	if _, listed := st.desc.On(cfg.Node); listed {
		return Absent, nil
	}
	return Leftover, nil
}

// ownID returns the ID of this directory's replica, 0 if there is none.
func ownID(cfg *Config, desc *placement.Descriptor) (kv.ReplicaID, error) {
	self, listed := desc.On(cfg.Node)
	switch {
	case !listed:
		return removedID(cfg)
	case self.Incarnation != cfg.Incarnation:
		return 0, nil
	}
	return self.ID, nil
}

// Remove is Delete, and then removes the log at once.
func Remove(e engine.Engine, log *raftlog.Log, shard kv.ShardID) error {
	if err := Delete(e, shard); err != nil {
		return err
	}
	if err := e.Flush(); err != nil {
		return fmt.Errorf("shard %v: delete: %w", shard, err)
	}
	return log.Remove(shard)
}

// Delete deletes a shard from an engine, and records that it was there. Only a replica that
// its shard has removed may be deleted: otherwise it would come back with the same ID, but
// without its votes and promises. For the same reason its log must stay until IsDeleted.
func Delete(e engine.Engine, shard kv.ShardID) error {
	st, err := loadState(e, shard)
	if errors.Is(err, ErrNoState) {
		return nil
	}
	if err != nil {
		return err
	}
	return deleteState(e, &st.desc, st.desc.Range())
}

// NoteDeleted records the ID of this replica before Delete or DeleteMerged (see WasDeleted), and
// that it will miss all later splits.
func (r *Replica) NoteDeleted() error {
	if !r.state.desc.HasGiven() {
		if err := r.NoteMissed(nil); err != nil {
			return err
		}
	}
	b := r.cfg.Engine.NewBatch()
	key := keyspace.NodeShardKey(keyspace.KindDeleted, r.cfg.Shard)
	if err := b.Set(key, binary.AppendUvarint(nil, uint64(r.id))); err != nil {
		return errors.Join(err, b.Close())
	}
	return b.Commit()
}

// WasDeleted reports whether an engine without a replica of a shard has deleted the one with an
// ID, or a later one. That must never come back. A leader that was frozen while it was replaced
// would get it without its term and vote, and the two may be a majority of their old members.
func WasDeleted(e engine.Reader, shard kv.ShardID, id kv.ReplicaID) (bool, error) {
	value, err := e.Get(keyspace.NodeShardKey(keyspace.KindDeleted, shard))
	if errors.Is(err, engine.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	in := recordReader{rest: value}
	return id <= kv.ReplicaID(in.number()), in.end("deleted replica")
}

// IsDeleted reports whether no crash can bring back a shard after Delete. The state of a
// replica that has run is durable.
func IsDeleted(e engine.Engine, shard kv.ShardID) (bool, error) {
	_, err := e.DurableGet(keyspace.MetaKey(nil, shard, keyspace.KindDescriptor))
	if errors.Is(err, engine.ErrNotFound) {
		return true, nil
	}
	return false, err
}

// deleteState deletes a shard from an engine, and the versions of some keys.
func deleteState(e engine.Engine, desc *placement.Descriptor, keys kv.Range) error {
	shard, b := desc.Shard, e.NewBatch()
	for _, s := range keyspace.Spans(shard, keys) {
		if err := b.DeleteRange(s.Start, s.End); err != nil {
			return fmt.Errorf("shard %v: delete: %w", shard, err)
		}
	}
	removed := keyspace.NodeShardKey(keyspace.KindRemoved, shard)
	if err := errors.Join(b.Set(removed, nil), b.Delete(quarantineKey(shard)),
		b.Delete(samplesKey(shard))); err != nil {
		return fmt.Errorf("shard %v: delete: %w", shard, err)
	}
	if split := desc.Split; split != nil {
		if err := deleteIndexes(b, split.Child); err != nil {
			return fmt.Errorf("shard %v: delete: %w", shard, err)
		}
	}
	if err := b.Commit(); err != nil {
		return fmt.Errorf("shard %v: delete: %w", shard, err)
	}
	if shard != kv.SystemShard && !keys.Empty() {
		reclaimAll(e, keyspace.StoredVersionSpan(shard, keys))
		reclaimAll(e, keyspace.HistorySpan(shard, 0, 0))
	}
	return nil
}
