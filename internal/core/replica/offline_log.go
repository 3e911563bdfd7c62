package replica

import (
	"errors"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// LastEntry returns the end of a stored replica's log as its next start will find it. g is nil if
// there is no log.
func LastEntry(e engine.Reader, g *raftlog.Group, shard kv.ShardID) (raftlog.Position, error) {
	st, err := loadState(e, shard)
	if err == nil {
		g, err = usableLog(g, st)
	}
	last := st.position()
	if err != nil || g == nil {
		return last, err
	}
	last.Index, _ = g.LastIndex()
	last.Term, err = g.Term(last.Index)
	return last, err
}

func (s *state) position() raftlog.Position {
	return raftlog.Position{Index: s.applied.Index, Term: s.applied.Term}
}

// usableLog returns g, or nil if the next start would drop its entries: after a crash the engine
// may have a snapshot that the log lacks.
func usableLog(g *raftlog.Group, st state) (*raftlog.Group, error) {
	if g == nil {
		return nil, nil
	}
	if reset, _, err := recoverLog(g, st); err != nil || reset != nil {
		return nil, err
	}
	return g, nil
}

// lastWritten returns the end of a log without the empty entries there.
func lastWritten(g *raftlog.Group) (at raftlog.Position, err error) {
	first, _ := g.FirstIndex()
	for at.Index, _ = g.LastIndex(); at.Index >= first; at.Index-- {
		entries, err := g.Entries(at.Index, at.Index+1, entriesBytesMax)
		if err != nil {
			return at, err
		}
		if len(entries[0].GetData()) > 0 {
			break
		}
	}
	at.Term, err = g.Term(at.Index)
	return at, err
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
	replayed := func(_ uint64, body []byte) error {
		_, req, err := decodeFollow(body)
		if req.Op == wire.FollowReplay {
			last = max(last, req.Through)
		}
		return err
	}
	err = errors.Join(
		eachUnapplied(g, &st, kindFollow, replayed),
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

// lastMode returns a shard's mode after all entries of its log, which may be nil.
func lastMode(e engine.Reader, g *raftlog.Group, st *state) (wire.ModeState, error) {
	mode, err := loadMode(e, st.desc.Shard)
	last := mode.ModeState
	return last, errors.Join(err, eachUnapplied(g, st, kindFollow, func(_ uint64, b []byte) error {
		_, req, err := decodeFollow(b)
		if (req.Op == wire.FollowSet || req.Op == wire.FollowPush) && req.Epoch > last.Epoch {
			last = req.ModeState
		}
		return err
	}))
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

// LastPartner returns the highest ID of a shard that a replica may ask to finish its transactions
// over several shards.
func LastPartner(e engine.Reader, g *raftlog.Group, shard kv.ShardID) (last kv.ShardID, err error) {
	st, err := loadState(e, shard)
	if err != nil {
		return 0, err
	}
	prepared := func(_ uint64, body []byte) error {
		rec, err := decodePrepare(body)
		last = max(last, rec.primary)
		return err
	}
	decided := func(_ uint64, body []byte) error {
		rec, err := decodeDecide(body)
		for _, part := range rec.others {
			last = max(last, part.Shard)
		}
		return err
	}
	err = errors.Join(
		eachStored(e, shard, keyspace.KindPrepare, func(value []byte) error {
			in := recordReader{rest: value}
			index := in.number()
			return prepared(index, in.rest)
		}),
		eachStored(e, shard, keyspace.KindOutcome, func(b []byte) error { return decided(0, b) }),
		eachUnapplied(g, &st, kindPrepare, prepared),
		eachUnapplied(g, &st, kindPrepareValues, prepared),
		eachUnapplied(g, &st, kindDecide, decided),
		eachUnapplied(g, &st, kindDecideBatch, decided))
	return last, err
}

// eachStored visits the values of one kind of a shard's metadata.
func eachStored(e engine.Reader, s kv.ShardID, kind keyspace.Kind, visit func([]byte) error) error {
	it, err := e.NewIter(keyspace.MetaKey(nil, s, kind), keyspace.MetaKey(nil, s, kind+1))
	if err != nil {
		return err
	}
	for more := it.First(); more && err == nil; more = it.Next() {
		err = visit(it.Value())
	}
	return errors.Join(err, it.Error(), it.Close())
}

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

// Stored returns a shard's descriptor and last applied revision from an engine.
func Stored(e engine.Reader, shard kv.ShardID) (placement.Descriptor, kv.Revision, error) {
	st, err := loadState(e, shard)
	return st.desc, st.applied.Revision, err
}

// LastAssigned returns the system shard's highest oracle mark or compaction floor, applied or only
// in its log. The floor may be all that is left of the revisions that a forced promotion skipped.
func LastAssigned(e engine.Reader, g *raftlog.Group) (kv.Revision, error) {
	st, err := loadState(e, kv.SystemShard)
	if err != nil {
		return 0, err
	}
	last, err := loadRevision(e, kv.SystemShard, keyspace.KindOracle)
	if err != nil {
		return 0, err
	}
	err = errors.Join(eachUnapplied(g, &st, kindMark, func(_ uint64, body []byte) error {
		mark, err := decodeMark(body)
		last = max(last, mark)
		return err
	}), eachUnapplied(g, &st, kindFloor, func(_ uint64, body []byte) error {
		floor, err := decodeFloor(body)
		last = max(last, floor)
		return err
	}))
	return max(last, st.compacted), err
}

// LoggedMaps reads the maps that the system shard has not applied. It returns the last that would
// take effect, or nil, and the highest ID of a tenant in any.
func LoggedMaps(
	e engine.Reader, g *raftlog.Group,
) (newest *placement.Map, last kv.ShardID, err error) {
	st, err := loadState(e, kv.SystemShard)
	if err != nil {
		return nil, 0, err
	}
	// Both kinds are read in one pass, since a log may have them in any order.
	err = eachEntry(g, &st, func(e *raftpb.Entry) error {
		data := e.GetData()
		if e.GetType() != raftpb.EntryNormal || len(data) == 0 ||
			data[0] != kindMap && data[0] != kindTenantMap {
			return nil
		}
		in := recordReader{rest: data[1:]}
		in.number()
		m, err := placement.DecodeMap(in.rest)
		last = max(last, m.System.LastTenant)
		if newest == nil || m.NewerThan(newest) {
			newest = &m // of two with one version, the first counts
		}
		return err
	})
	return newest, last, err
}

// entriesBytesMax bounds the entries that eachEntry reads at once.
const entriesBytesMax = 1 << 20

// eachEntry visits the entries that a log, which may be nil, has beyond a state.
func eachEntry(g *raftlog.Group, st *state, visit func(*raftpb.Entry) error) error {
	if g == nil {
		return nil
	}
	last, _ := g.LastIndex()
	for next := st.applied.Index + 1; next <= last; {
		entries, err := g.Entries(next, last+1, entriesBytesMax)
		if err != nil {
			return err
		}
		for _, entry := range entries {
			next = entry.GetIndex() + 1
			if err := visit(entry); err != nil {
				return err
			}
		}
	}
	return nil
}

// eachUnapplied is eachEntry for the entries of one kind.
func eachUnapplied(
	g *raftlog.Group, st *state, kind byte, visit func(index uint64, body []byte) error,
) error {
	return eachEntry(g, st, func(e *raftpb.Entry) error {
		data := e.GetData()
		if e.GetType() != raftpb.EntryNormal || len(data) == 0 || data[0] != kind {
			return nil
		}
		return visit(e.GetIndex(), data[1:])
	})
}
