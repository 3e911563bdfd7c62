package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// lifecycle opens the stored replicas of a worker, creates new ones, and deletes those
// that their shard has removed.
type lifecycle struct {
	cfg      *Config
	log      *slog.Logger
	replicas *Replicas
	// deleted are the shards whose logs wait until their deletion from the engine is durable.
	// To wait for that flush would stop all other shards of the worker.
	deleted []kv.ShardID
	// strandedSince is when stopIfStranded first found a replica that can't go on, 0 for none.
	strandedSince wire.Instant
}

// openAll opens all stored replicas. When it returns, the first records of their logs
// are on stable storage.
func (l *lifecycle) openAll(now wire.Instant) error {
	shards, err := l.storedShards()
	if err != nil {
		return err
	}
	if err := removeLeftovers(l.cfg, shards); err != nil {
		return err
	}
	var records []*raftlog.Record
	for _, shard := range shards {
		rec, err := replica.Recover(l.config(shard))
		if err != nil {
			return err
		}
		records = append(records, rec)
	}
	if err := saveRecords(l.cfg.Log, records...); err != nil {
		return err
	}
	for _, shard := range shards {
		r, err := replica.Open(l.config(shard), now)
		if err != nil {
			return err
		}
		l.replicas.add(r)
	}
	return nil
}

// storedShards returns the shards of this worker with a replica in the engine, and deletes
// data that belongs to none. It does not use the shard map, which may be older than the replicas.
func (l *lifecycle) storedShards() ([]kv.ShardID, error) {
	all, err := placement.DescribedShards(l.cfg.Engine)
	if err != nil {
		return nil, err
	}
	var list []kv.ShardID
	for _, shard := range all {
		if !l.cfg.Slot.has(shard) {
			continue
		}
		switch presence, err := replica.PresenceOf(l.config(shard)); {
		case err != nil:
			return nil, err
		case presence == replica.Present:
			list = append(list, shard)
		case presence == replica.Leftover:
			l.log.Info("deletes a copy that its shard has removed", "shard", shard)
			if err := replica.Remove(l.cfg.Engine, l.cfg.Log, shard); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// saveRecords saves the records that are not nil. When it returns, they are on stable
// storage.
func saveRecords(log *raftlog.Log, records ...*raftlog.Record) error {
	var list []raftlog.Record
	for _, rec := range records {
		if rec != nil {
			list = append(list, *rec)
		}
	}
	if len(list) == 0 {
		return nil
	}
	if err := errors.Join(log.Append(list), log.Sync()); err != nil {
		return fmt.Errorf("log: %w", err)
	}
	return nil
}

func (l *lifecycle) config(shard kv.ShardID) replica.Config {
	return replica.Config{
		Shard: shard, Node: l.cfg.Node, Incarnation: l.cfg.Incarnation,
		Engine: l.cfg.Engine, Log: l.cfg.Log.Group(shard), Timing: l.cfg.Timing,
		Bounds: l.cfg.Bounds, ReadMode: l.cfg.ReadMode, Restarted: l.cfg.Restarted,
		SelfSequenced: shard != kv.SystemShard, Cache: l.replicas.cache,
		Logger: l.cfg.Logger, Clock: l.cfg.Clock, Comparing: l.cfg.Comparing,
		Tenants: func() int { return len(l.replicas.tenants()) * l.cfg.Slot.Count },
	}
}

// adopt opens a new shard after a split on this node: see Worker.Adopt. It returns
// false if there is nothing to open.
func (l *lifecycle) adopt(now wire.Instant, birth replica.Birth) (bool, error) {
	shard := birth.Shard
	if _, ok := l.replicas.byShard[shard]; ok {
		return false, nil
	}
	if err := l.removeLogNow(shard); err != nil {
		return false, err
	}
	held, err := replica.StoredID(l.cfg.Engine, shard, l.cfg.Node, l.cfg.Incarnation)
	switch {
	case err != nil:
		return false, err
	case held == 0: // this node was removed just before the split
		return false, replica.Remove(l.cfg.Engine, l.cfg.Log, shard)
	}
	cfg := l.config(shard)
	cfg.Restarted, cfg.LeadsFirst = false, birth.First
	rec, err := replica.Recover(cfg)
	if err != nil {
		return false, err
	}
	if rec != nil {
		// The first sync of a later record covers this one. After an earlier crash,
		// openAll makes it again.
		if err := l.cfg.Log.Append([]raftlog.Record{*rec}); err != nil {
			return false, fmt.Errorf("log: %w", err)
		}
	}
	r, err := replica.Open(cfg, now)
	if err != nil {
		return false, fmt.Errorf("shard %v, which was split off: %w", shard, err)
	}
	r.InheritCounts(birth.Counts)
	r.Closing().TakeClosed(&birth.Closed)
	l.replicas.add(r)
	r.Members().CaughtUp()
	r.Postpone()
	return true, nil
}

// create creates an empty replica for a snapshot.
func (l *lifecycle) create(desc placement.Descriptor) (*replica.Replica, error) {
	if err := l.removeLogNow(desc.Shard); err != nil {
		return nil, err
	}
	r, err := replica.Create(l.config(desc.Shard), desc)
	if err == nil {
		l.replicas.add(r)
	}
	return r, err
}

// createMissed creates the replica of a new shard whose split this node has missed, so
// that it can vote. It returns nil if the node missed no such split, or may have voted
// before.
func (l *lifecycle) createMissed(shard kv.ShardID, id kv.ReplicaID) (*replica.Replica, error) {
	m := l.replicas.rpc.Map()
	s := l.replicas.rpc.Shard(shard)
	if s == nil {
		return nil, nil
	}
	for parent := s.Parent; parent != kv.SystemShard; parent = m.ParentOf(parent) {
		missed, err := replica.HasMissed(l.cfg.Engine, parent, id, s.Range.Start)
		if err != nil {
			return nil, err
		}
		if missed {
			if err := l.removeLogNow(shard); err != nil {
				return nil, err
			}
			r, err := replica.CreateMissed(l.config(shard), id, s.Range.Start)
			if r != nil {
				l.replicas.add(r)
			}
			return r, err
		}
	}
	return nil, nil
}

// voterOf returns the replica that a candidate asks for its vote, nil if there can't be
// one.
func (l *lifecycle) voterOf(m *wire.Raft) *replica.Replica {
	if !isVoteRequest(m) {
		return nil
	}
	r, err := l.createMissed(m.Shard, kv.ReplicaID(m.Msg.GetTo()))
	if err != nil {
		panic(fmt.Sprintf("worker: %v", err))
	}
	return r
}

// removeReplaced deletes a replica whose removal is committed: another node has said
// so, or the leader sends messages to a later replica on this node. If this node gets a
// new replica, the leader repeats its message, and sends a snapshot.
func (l *lifecycle) removeReplaced(r *replica.Replica) {
	if !r.Retire(l.replicas.out) {
		return // the other nodes repeat their messages
	}
	l.log.Info("deletes a copy that its shard has removed", "shard", r.Shard(), "replica", r.ID())
	l.delete(r)
}

// removeTenant deletes the replica of a removed tenant, unless that has to wait for a save.
func (l *lifecycle) removeTenant(r *replica.Replica) {
	if r.RetireAny(l.replicas.out) {
		l.log.Info("deletes the replica of a removed tenant", "shard", r.Shard())
		l.delete(r)
	}
}

// delete deletes a retired replica.
func (l *lifecycle) delete(r *replica.Replica) {
	shard, err := r.Shard(), r.NoteDeleted()
	if err == nil {
		err = replica.Delete(l.cfg.Engine, shard)
	}
	if err != nil {
		panic(fmt.Sprintf("worker: shard %v: remove a replica: %v", shard, err))
	}
	l.forget(r)
}

// removeMerged deletes the replicas of merged shards here, once all replicas of the
// other shard have the keys.
func (l *lifecycle) removeMerged() {
	for _, g := range l.replicas.rpc.Map().System.Merged {
		r, ok := l.replicas.byShard[g.ID]
		if !ok || g.Open {
			continue
		}
		moving, err := replica.IsMovingTo(l.cfg.Engine, g.ID, g.Into)
		if err != nil {
			panic(fmt.Sprintf("worker: shard %v: remove a replica: %v", g.ID, err))
		}
		if moving || !r.Retire(l.replicas.out) {
			continue // at the next tick, if there is one
		}
		l.log.Info("deletes a copy of a shard that was merged", "shard", g.ID)
		if err = r.NoteDeleted(); err == nil {
			err = replica.DeleteMerged(l.cfg.Engine, g.ID)
		}
		if err != nil {
			panic(fmt.Sprintf("worker: shard %v: remove a replica: %v", g.ID, err))
		}
		l.forget(r)
	}
}

// stopIfStranded panics with replica.ErrOldCopy if a replica waits for the keys of a closed merge.
// It would wait for ever, because all nodes have deleted the shard that gave them.
//
// A merge is closed once each replica of the target has reported the keys as durable. So this one
// has lost them since, or its shard has removed it. A removed replica is no fault of the node: it
// has no place in the map or no leader, or it is deleted within leaderWait.
func (l *lifecycle) stopIfStranded(now wire.Instant) {
	m := l.replicas.rpc.Map()
	i := slices.IndexFunc(m.System.Merged, func(g placement.Merged) bool {
		r, ok := l.replicas.byShard[g.Into]
		if !ok || g.Open || !r.WaitsForKeysOf(g.ID) || r.Leader() == 0 {
			return false
		}
		s := m.Shard(g.Into)
		return s != nil && slices.Contains(slices.Concat(s.Nodes, m.StandbysOf(s)), l.cfg.Node)
	})
	switch {
	case i < 0:
		l.strandedSince = 0
	case l.strandedSince == 0:
		l.strandedSince = now
	case now > l.strandedSince+l.cfg.Timing.Of(leaderWait):
		g := m.System.Merged[i]
		panic(fmt.Errorf("%w: shard %d lacks the keys that it has taken from shard %d in a merge",
			replica.ErrOldCopy, uint32(g.Into), uint32(g.ID)))
	}
}

// forget drops a replica that is deleted from the engine. Its log follows.
func (l *lifecycle) forget(r *replica.Replica) {
	l.replicas.remove(r)
	l.deleted, l.replicas.out.FlushSoon = append(l.deleted, r.Shard()), true
}

// removeLogs removes the logs of replicas whose deletion has become durable. It reports
// whether there were any.
func (l *lifecycle) removeLogs() bool {
	before := len(l.deleted)
	l.deleted = slices.DeleteFunc(l.deleted, func(shard kv.ShardID) bool {
		done, err := replica.IsDeleted(l.cfg.Engine, shard)
		if err != nil {
			panic(fmt.Sprintf("worker: shard %v: remove a replica: %v", shard, err))
		}
		if done {
			l.cfg.Log.RemoveLater(shard)
		}
		return done
	})
	return len(l.deleted) < before
}

// removeLogNow removes the log of a deleted replica, if that is still there: a new replica of the
// shard must not start with it.
func (l *lifecycle) removeLogNow(shard kv.ShardID) error {
	i := slices.Index(l.deleted, shard)
	if i < 0 {
		return l.cfg.Log.FinishRemoval(shard)
	}
	l.deleted = slices.Delete(l.deleted, i, i+1)
	if err := l.cfg.Engine.Flush(); err != nil {
		return err
	}
	return l.cfg.Log.Remove(shard)
}

// removeLeftovers deletes the logs of replicas that the engine does not have. A stop
// may leave these during a removal, or before a first snapshot. They contain no vote or
// promise that counts, and a new replica must not start with them.
func removeLeftovers(cfg *Config, held []kv.ShardID) error {
	for _, shard := range cfg.Log.Groups() {
		if _, ok := slices.BinarySearch(held, shard); ok || !cfg.Slot.has(shard) {
			continue
		}
		if err := cfg.Log.Remove(shard); err != nil {
			return fmt.Errorf("log: %w", err)
		}
	}
	return nil
}
