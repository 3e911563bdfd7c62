package replica

import (
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/raftlog"
)

// LastEntry returns the end of a stored replica's log as its next start will find it: after a
// crash the engine may have a snapshot that the log lacks. g is nil if there is no log.
func LastEntry(e engine.Reader, g *raftlog.Group, shard kv.ShardID) (raftlog.Position, error) {
	st, err := loadState(e, shard)
	last := raftlog.Position{Index: st.applied.Index, Term: st.applied.Term}
	if err != nil || g == nil {
		return last, err
	}
	reset, _, err := recoverLog(g, st)
	if err != nil || reset != nil {
		return last, err
	}
	last.Index, _ = g.LastIndex()
	last.Term, err = g.Term(last.Index)
	return last, err
}

// RepairLog does to a shard's log what the next start would do (Recover). A recovery must call it
// before it reads or appends entries: that start would drop them. It need not be synced.
func RepairLog(e engine.Reader, log *raftlog.Log, shard kv.ShardID) error {
	st, err := loadState(e, shard)
	if err != nil {
		return err
	}
	reset, _, err := recoverLog(log.Group(shard), st)
	if err != nil || reset == nil {
		return err
	}
	return log.Append([]raftlog.Record{*reset})
}

// LastRevision returns the highest revision of a shard's writes, applied or only in its log.
func LastRevision(e engine.Reader, g *raftlog.Group, shard kv.ShardID) (kv.Revision, error) {
	st, err := loadState(e, shard)
	if err != nil {
		return 0, err
	}
	last := st.applied.Revision
	decided := func(_ uint64, body []byte) error {
		rec, err := decodeDecide(body)
		last = max(last, lastOfBatch(rec.revision, rec.effect))
		for _, part := range rec.others {
			last = max(last, lastOfBatch(rec.revision, part.Effect))
		}
		return err
	}
	resolved := func(_ uint64, body []byte) error {
		rec, err := decodeResolve(body)
		last = max(last, lastOfBatch(rec.revision, rec.effect))
		return err
	}
	err = errors.Join(
		eachUnapplied(g, &st, kindEffects, func(_ uint64, body []byte) error {
			effects, err := decodeEffects(body)
			for _, eff := range effects {
				last = max(last, eff.rev)
			}
			return err
		}),
		eachUnapplied(g, &st, kindDecide, decided),
		eachUnapplied(g, &st, kindDecideBatch, decided),
		eachUnapplied(g, &st, kindResolve, resolved),
		eachUnapplied(g, &st, kindResolveBatch, resolved))
	return last, err
}

// lastOfBatch returns the last revision of an effect whose first is rev. An effect that cannot be
// decoded has no other: the replica stops when it comes to apply it.
func lastOfBatch(rev kv.Revision, effect []byte) kv.Revision {
	parts, _ := decodePart(rev, effect)
	if len(parts) == 0 {
		return rev
	}
	return rev + kv.Revision(parts[len(parts)-1].Offset)
}

// Partners returns the shards that a replica may ask to finish its transactions over several
// shards, ascending.
func Partners(e engine.Engine, log *raftlog.Log, shard kv.ShardID) ([]kv.ShardID, error) {
	st, err := loadState(e, shard)
	if err != nil {
		return nil, err
	}
	var list []kv.ShardID
	prepared := func(_ uint64, body []byte) error {
		rec, err := decodePrepare(body)
		list = append(list, rec.primary)
		return err
	}
	decided := func(_ uint64, body []byte) error {
		rec, err := decodeDecide(body)
		for _, part := range rec.others {
			if rec.commit {
				list = append(list, part.Shard)
			}
		}
		return err
	}
	stored := &group{cfg: Config{Shard: shard, Engine: e}}
	err = errors.Join(
		stored.eachRecord(keyspace.KindPrepare, func(_, value []byte) error {
			in := recordReader{rest: value}
			index := in.number()
			return prepared(index, in.rest)
		}),
		stored.eachRecord(keyspace.KindOutcome, func(_, body []byte) error {
			return decided(0, body)
		}),
		eachUnapplied(log.Group(shard), &st, kindPrepare, prepared),
		eachUnapplied(log.Group(shard), &st, kindDecide, decided),
		eachUnapplied(log.Group(shard), &st, kindDecideBatch, decided))
	slices.Sort(list)
	return slices.Compact(list), err
}
