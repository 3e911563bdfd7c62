package recovery

import (
	"encoding/binary"
	"errors"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Check returns kv.ErrInvalid unless the plan may be applied to an engine, whose present report
// is r. done means that it has been applied.
func (p *Plan) Check(e engine.Reader, r *Report) (done bool, err error) {
	last, err := e.Get(keyspace.NodeKey(keyspace.KindPlan))
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		return false, err
	}
	switch name, reported := r.Identity.Name, p.Reports[r.Identity.Node]; {
	case string(last) == p.ID():
		unfinished, err := Unfinished(e)
		return len(unfinished) == 0, err
	case reported == "":
		return false, kv.Invalid("the plan was made without a report of %s", name)
	case reported != sum(r):
		return false, kv.Invalid("the plan is stale: the data of %s is not what its report said. "+
			"Stop all survivors, and make a new plan from new reports of all of them", name)
	}
	return false, nil
}

// Apply durably applies the plan to a survivor's engine and log. Call Check first. The
// callback also can add writes to the final batch. Apply is safe to repeat after a crash.
func (p *Plan) Apply(
	e engine.Engine, log *raftlog.Log, id *member.Identity, also func(engine.Batch) error,
) error {
	b := e.NewBatch()
	err := flushUnless(e, b, b.Set(keyspace.NodeKey(keyspace.KindPlan), []byte(p.ID())),
		b.Set(keyspace.NodeShardKey(keyspace.KindRecovering, member.AllShards), nil))
	if err != nil {
		return err
	}
	var own []Shard
	for _, s := range p.All() {
		if _, ok := s.On(id.Node); ok {
			own = append(own, s)
		}
	}
	if err := p.keepOnly(own, e, log, stopped(id)); err != nil {
		return err
	}
	b = e.NewBatch()
	for _, s := range own {
		err = errors.Join(err, p.regroup(b, e, &s))
	}
	marks := kv.PrefixRange(keyspace.NodeKey(keyspace.KindRecovering))
	return flushUnless(e, b, err, b.DeleteRange(marks.Start, marks.End),
		member.MarkRecovered(b, p.Shards[0].MemberEpoch, p.Map.System.LastTenant), also(b),
		b.Set(keyspace.NodeKey(keyspace.KindClusterMap), p.Map.Encode()))
}

// keepOnly deletes the data of all shards but own.
func (p *Plan) keepOnly(own []Shard, e engine.Engine, log *raftlog.Log, dir replica.Stopped) error {
	if err := dir.Replay(e, log); err != nil {
		return err
	}
	keep := map[kv.ShardID]bool{}
	for _, s := range own {
		keep[s.Shard] = s.State != Empty
		for _, split := range p.Splits[s.Source] {
			if err := dir.Split(e, log, s.Source, split); err != nil {
				return err
			}
		}
	}
	stored, err := placement.DescribedShards(e)
	for _, shard := range stored {
		switch {
		case err != nil:
			return err
		case keep[shard]:
			err = replica.RepairLog(e, log, shard)
		default:
			err = replica.Delete(e, shard)
		}
	}
	if err != nil {
		return err
	}
	// Without the notes, no survivor counts as an old copy any more.
	return errors.Join(replica.RemoveUnusedLogs(e, log), log.RemoveNotes(), log.Sync())
}

// regroup writes into b the first state of a shard's new Raft group.
func (p *Plan) regroup(b engine.Batch, e engine.Reader, s *Shard) error {
	rev := p.Revision
	if s.Shard.IsTenant() || s.Follows {
		rev = s.Revision
	}
	if s.State == Empty {
		return replica.BootstrapAt(b, s.Descriptor, rev, rev)
	}
	if s.Shard == kv.SystemShard {
		if err := placement.ReplaceMap(b, p.Map); err != nil {
			return err
		}
	}
	// No log has this entry, so the next start resets each log, as after a snapshot. The
	// term stays: if other survivors keep running without the plan, the next plan takes
	// their newer data.
	first := raftlog.Position{Index: s.Last.Index + idsSkipped, Term: s.Last.Term}
	return replica.Regroup(b, e, s.Descriptor, first, rev)
}

// flushUnless commits and flushes b, or discards it if any of errs is not nil.
func flushUnless(e engine.Engine, b engine.Batch, errs ...error) error {
	if err := errors.Join(errs...); err != nil {
		return errors.Join(err, b.Close())
	}
	if err := b.Commit(); err != nil {
		return err
	}
	return e.Flush()
}

// Unfinished returns the shards in an engine whose recovery has begun and not ended. For a plan
// that is member.AllShards.
func Unfinished(e engine.Reader) (shards []kv.ShardID, err error) {
	marks := kv.PrefixRange(keyspace.NodeKey(keyspace.KindRecovering))
	it, err := e.NewIter(marks.Start, marks.End)
	if err != nil {
		return nil, err
	}
	for more := it.First(); more; more = it.Next() {
		shards = append(shards, kv.ShardID(binary.BigEndian.Uint32(it.Key()[len(marks.Start):])))
	}
	return shards, errors.Join(it.Error(), it.Close())
}

// CheckApplied returns kv.ErrInvalid if the engine's replicas predate the plan with the
// given member epoch, which a peer has reported (member.MarkRecovered). A plan changes
// every replica, so checking one is enough. Tenants above lastTenant began later, at epoch 1.
func CheckApplied(e engine.Reader, epoch uint64, lastTenant kv.ShardID) error {
	shards, err := placement.DescribedShards(e)
	for _, shard := range shards {
		switch d, last, err := replica.Stored(e, shard); {
		case errors.Is(err, replica.ErrNoState), err == nil && last == 0:
		case err != nil, d.MemberEpoch >= epoch, shard.IsTenant() && shard > lastTenant:
			return err
		default:
			return kv.Invalid("other nodes have applied a recovery plan, and this one has not. " +
				"Keep its directory, and run miruvor recover apply: see docs/guide/recover.md")
		}
	}
	return err
}
