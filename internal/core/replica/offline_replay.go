package replica

import (
	"bytes"
	"errors"
	"log/slog"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Stopped is the data directory of a stopped node, whose replicas a recovery changes without Raft.
// Each method can be repeated after a crash.
type Stopped struct {
	Node kv.NodeID
	// Incarnation is the one in the descriptors: 0 on a founder.
	Incarnation kv.Incarnation
}

// Replayed describes a replica that has applied its whole log, committed or not.
type Replayed struct {
	placement.Descriptor
	// ID is the replica's own. The descriptor lacks it if the shard has removed the replica.
	ID kv.ReplicaID `json:"id"`
	// Last is the last entry. Written leaves out the empty entries of new leaders at the end:
	// replicas that agree in it have the same data.
	Last    raftlog.Position `json:"last"`
	Written raftlog.Position `json:"written"`
	// Revision is at least that of the last write.
	Revision kv.Revision `json:"revision"`
	// Follows means that the shard is a standby's, so its revisions are those of the source.
	Follows bool `json:"follows,omitempty"`
	// Unborn means that only the replay splits the shard off. The positions are its parent's.
	Unborn bool `json:"unborn,omitempty"`
	// Partial means that the data may not be what Written says. The replay has stopped before a
	// merge, or an earlier one was interrupted.
	Partial bool `json:"partial,omitempty"`
	// Prepared is the split that the replay has dropped, if any.
	Prepared *placement.Split `json:"-"`
}

// Replay applies the whole log of each replica, and finishes the merges in it. It drops splits that
// are only prepared, merged shards, and data that belongs to no replica.
func (s Stopped) Replay(e engine.Engine, log *raftlog.Log) error {
	own, others, err := s.states(e)
	if err != nil {
		return err
	}
	for _, shard := range others {
		err = errors.Join(err, Delete(e, shard))
	}
	p := replay{Stopped: s, engine: e, logs: map[kv.ShardID]*raftlog.Group{}}
	for _, st := range own {
		err = errors.Join(err, RepairLog(e, log, st.desc.Shard))
		p.logs[st.desc.Shard] = log.Group(st.desc.Shard)
	}
	if err == nil {
		err = RemoveUnusedLogs(e, log)
	}
	if err == nil {
		_, err = p.run()
	}
	return err
}

// Preview returns the replicas that Replay would leave, by their shards' IDs, and changes nothing.
// It replays the entries that change descriptors on a copy of these.
func (s Stopped) Preview(e engine.Reader, logs map[kv.ShardID]*raftlog.Group) ([]Replayed, error) {
	own, _, err := s.states(e)
	if err != nil {
		return nil, err
	}
	p := replay{
		Stopped: s, engine: memory.New(), logs: map[kv.ShardID]*raftlog.Group{}, preview: true,
	}
	b, follows := p.engine.NewBatch(), map[kv.ShardID]bool{}
	for _, st := range own {
		shard := st.desc.Shard
		g, err := usableLog(logs[shard], st)
		if p.logs[shard] = g; g != nil {
			st.applied.Revision, err = LastRevision(e, g, shard)
		}
		mode, unread := lastMode(e, g, &st)
		follows[shard] = mode.Mode.Replays()
		err = errors.Join(err, unread, putDescriptor(b, st.desc),
			putApplied(b, shard, keyspace.KindApplied, st.applied), copyKey(b, e, takenKey(shard)),
			copyKey(b, e, keyspace.NodeShardKey(keyspace.KindRemoved, shard)))
		if err != nil {
			return nil, errors.Join(err, b.Close())
		}
	}
	if err := b.Commit(); err != nil {
		return nil, err
	}
	left, err := p.run()
	for i := range left {
		left[i].Follows = follows[left[i].Shard]
	}
	return left, err
}

func copyKey(to engine.Batch, from engine.Reader, key []byte) error {
	value, err := from.Get(key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	return errors.Join(err, to.Set(key, value))
}

// states returns the directory's replicas that have data, and the other shards in the engine.
func (s Stopped) states(e engine.Reader) (own []state, others []kv.ShardID, err error) {
	shards, err := placement.DescribedShards(e)
	if err != nil {
		return nil, nil, err
	}
	for _, shard := range shards {
		st, err := loadState(e, shard)
		if err != nil {
			return nil, nil, err
		}
		switch self, err := Recoverable(e, &st.desc, s.Node); {
		case err != nil:
			return nil, nil, err
		case self.ID != 0 && self.Incarnation == s.Incarnation && st.applied.Index > 0:
			own = append(own, st)
		default:
			others = append(others, shard)
		}
	}
	return own, others, nil
}

func (s Stopped) open(e engine.Engine, g *raftlog.Group, shard kv.ShardID) (*Replica, error) {
	return Open(Config{
		Shard: shard, Node: s.Node, Incarnation: s.Incarnation, Engine: e, Log: g,
		Timing: DefaultTiming(), Bounds: DefaultBounds(), Logger: slog.New(slog.DiscardHandler),
	}, 0)
}

// replay is one run of Replay or Preview.
type replay struct {
	Stopped
	engine  engine.Engine
	logs    map[kv.ShardID]*raftlog.Group
	preview bool
	found   map[kv.ShardID]Replayed
}

func (p *replay) run() ([]Replayed, error) {
	own, _, err := p.states(p.engine)
	if err != nil {
		return nil, err
	}
	// A shard gives its keys before the one to its left takes them.
	slices.SortStableFunc(own, func(a, b state) int {
		return bytes.Compare(b.desc.Start, a.desc.Start)
	})
	p.found = map[kv.ShardID]Replayed{}
	for _, st := range own {
		at := st.position()
		p.found[st.desc.Shard] = Replayed{Last: at, Written: at}
		if g := p.logs[st.desc.Shard]; g != nil {
			if err := p.replayShard(g, st); err != nil {
				return nil, err
			}
		}
	}
	return p.finish()
}

// errNoSource ends the replay of a log before a merge whose source lacks its last entries here. The
// later writes would follow versions that are missing.
var errNoSource = errors.New("the keys to take are not here")

func (p *replay) replayShard(g *raftlog.Group, st state) error {
	r, err := p.open(p.engine, g, st.desc.Shard)
	if err != nil {
		return err
	}
	var found Replayed
	if found.Written, err = lastWritten(g); err != nil {
		return err
	}
	var children []Birth
	r.finishTaking()
	err = eachEntry(g, &st, func(e *raftpb.Entry) error {
		if p.preview && !changesDescriptor(e) {
			e = &raftpb.Entry{Index: e.Index, Term: e.Term}
		}
		var out Output
		for r.waitsFor(e) && r.splits.work(&out) {
		}
		if found.Partial = r.waitsFor(e); found.Partial {
			return errNoSource
		}
		r.applyOne(e, &out)
		r.putApplied(true, &out)
		if err := out.Batch.Commit(); err != nil {
			return err
		}
		r.Committed(0, &out)
		r.finishTaking()
		children = append(children, out.Births...)
		return nil
	})
	if err != nil && !errors.Is(err, errNoSource) {
		return err
	}
	found.Last = r.state.position()
	p.found[st.desc.Shard] = found
	found.Unborn = true
	for _, child := range children {
		p.found[child.Shard] = found
	}
	return nil
}

func changesDescriptor(e *raftpb.Entry) bool {
	data, kinds := e.GetData(), []byte{kindSplit, kindDivide, kindMerge, kindFence}
	return e.GetType() == raftpb.EntryConfChange ||
		len(data) > 0 && slices.Contains(kinds, data[0])
}

func (r *Replica) finishTaking() {
	for r.mergeTarget.work() {
	}
}

// finish drops merged shards and prepared splits, and describes the replicas that are left.
func (p *replay) finish() (left []Replayed, err error) {
	own, _, err := p.states(p.engine)
	if err != nil {
		return nil, err
	}
	for _, st := range own {
		d := st.desc
		self, err := Recoverable(p.engine, &d, p.Node)
		if err != nil {
			return nil, err
		}
		given, err := IsGiven(p.engine, &d)
		if given {
			err = DeleteMerged(p.engine, d.Shard)
		} else if split := d.Split; split != nil && err == nil {
			b := p.engine.NewBatch()
			d.Split = nil
			err = commitUnless(b, deleteIndexes(b, split.Child), putDescriptor(b, d))
		}
		if err != nil {
			return nil, err
		}
		if found := p.found[d.Shard]; !given {
			found.Descriptor, found.ID, found.Revision = d, self.ID, st.applied.Revision
			found.Prepared = st.desc.Split
			left = append(left, found)
		}
	}
	return left, nil
}

// commitUnless commits a batch, or drops it if writing to it has failed.
func commitUnless(b engine.Batch, errs ...error) error {
	if err := errors.Join(errs...); err != nil {
		return errors.Join(err, b.Close())
	}
	return b.Commit()
}
