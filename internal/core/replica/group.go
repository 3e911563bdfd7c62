package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// group is shared by all components of a replica: the Raft group, the applied state,
// and the answers to requests. It does not refer to the components.
type group struct {
	cfg     Config
	id      kv.ReplicaID
	log     *slog.Logger
	raft    *raft.RawNode
	state   state
	mode    modeRecord
	derived *mvcc.Derived
	// size is that of a tenant.
	size mvcc.Size
	// shared is the node's engine. cfg.Engine is the shard's view of it.
	shared engine.Engine

	// offered are the counts of the keys that a merge is about to add.
	offered GivenCounts
	// countFailed means that CountKeys found unreadable data.
	countFailed bool
	// postponed is the number of ticks until CountKeys goes on.
	postponed int
	traffic   traffic
	// written counts the applied writes of keys since the replica was opened. writtenAtCount is
	// their number at the last call of CountKeys.
	written, writtenAtCount int64
	// effort is that of the last part of counting keys, or of a sweep.
	effort int

	role        role
	reshaping   reshaping
	leaderLease leaderLease
	clock       raftClock

	// backlogs has what followers last told this leader of their background work.
	backlogs map[kv.ReplicaID]wire.Backlog
	// unknownReplicas are replicas that have sent messages and are newer than this
	// replica's descriptor, with their nodes. A follower that missed member changes
	// must answer its leader before it can learn of them.
	unknownReplicas map[kv.ReplicaID]kv.NodeID

	closed   closedTracker
	applying applyQueue
	// seq is the last sequence number. It orders all requests of this replica.
	seq uint64
}

// reshaping is how far the stored data has followed the last split or merge.
type reshaping struct {
	// converting means that a part of the history is still stored under the ID of a merged
	// shard. movingLeases means the same of the lease index, which is not read meanwhile.
	// snapshotAwaited means that a follower needs a snapshot, which has to wait for the history.
	converting, movingLeases, snapshotAwaited bool
	// recordsIn is the merged shard under whose ID some states of leases, or outcomes, are still
	// stored; 0 for none.
	recordsIn kv.ShardID
	// cleaned is where this process has deleted the history of keys that the shard gave up.
	cleaned cleanedHistory
}

// EffortMax is the effort of a whole part of background work.
const EffortMax = 16

// Effort returns how much the last call of CountKeys or Compaction.Sweep had to read, from 1
// to EffortMax.
func (g *group) Effort() int { return g.effort }

func (g *group) noteEffort(read, most int) { g.effort = min(1+read*EffortMax/most, EffortMax) }

// unknownReplicasMax is far more than the members of a shard.
const unknownReplicasMax = 16

func newGroup(cfg Config, id kv.ReplicaID, st state) *group {
	if cfg.Cache == nil {
		cfg.Cache = mvcc.NewCachePool(cfg.Bounds.Cache)
	}
	shared := cfg.Engine
	cfg.Engine = mvcc.EngineOf(cfg.Shard, shared)
	return &group{
		cfg: cfg, id: id, state: st, shared: shared,
		log:     cfg.Logger.With("shard", cfg.Shard, "replica", uint64(id)),
		derived: mvcc.NewDerived(cfg.Cache, cfg.Bounds.Counts),
	}
}

// postponeTicks is about as long as clients may wait for a split or a merge.
const postponeTicks = 4

// Postpone postpones counting keys after a split or a merge, while clients wait for the
// new leader.
func (g *group) Postpone() { g.postponed = postponeTicks }

// Shard returns the replica's shard.
func (g *group) Shard() kv.ShardID { return g.cfg.Shard }

// ID returns the replica's ID in its Raft group.
func (g *group) ID() kv.ReplicaID { return g.id }

// Descriptor returns the shard's descriptor as of the applied index. It must not be
// changed.
func (g *group) Descriptor() *placement.Descriptor { return &g.state.desc }

// Applied returns the last applied entry, and the shard's revision.
func (g *group) Applied() keyspace.Applied { return g.state.applied }

// Term returns Raft's current term.
func (g *group) Term() uint64 { return g.role.term }

// Leading reports whether this replica leads, and has applied an entry of its term.
func (g *group) Leading() bool { return g.role.serving }

// Leader returns the node that leads, 0 if unknown.
func (g *group) Leader() kv.NodeID {
	lead, ok := g.locate(g.role.lead)
	if !ok {
		return 0
	}
	return lead.Node
}

// Closed returns the closed revision: this replica has every write at or below it.
func (g *group) Closed() kv.Revision { return g.closed.upTo }

// Compacted returns the compaction floor as of the last applied entry, 0 for none.
func (g *group) Compacted() kv.Revision { return g.state.compacted }

// locate returns a replica with its node.
func (g *group) locate(id kv.ReplicaID) (placement.Replica, bool) {
	if rep, ok := g.state.desc.Replica(id); ok {
		return rep, true
	}
	node, ok := g.unknownReplicas[id]
	return placement.Replica{ID: id, Node: node}, ok
}

// rememberUnknown records the node of a replica that the descriptor does not have.
func (g *group) rememberUnknown(d *placement.Descriptor, id kv.ReplicaID, node kv.NodeID) {
	if id < d.NextReplica {
		return // the descriptor has it, or it was removed
	}
	if g.unknownReplicas == nil || len(g.unknownReplicas) >= unknownReplicasMax {
		g.unknownReplicas = map[kv.ReplicaID]kv.NodeID{}
	}
	g.unknownReplicas[id] = node
}

// noteBacklog records the background work that a follower has left.
func (g *group) noteBacklog(from kv.ReplicaID, backlog wire.Backlog) {
	if backlog == (wire.Backlog{}) {
		delete(g.backlogs, from)
		return
	}
	if g.backlogs == nil {
		g.backlogs = map[kv.ReplicaID]wire.Backlog{}
	}
	g.backlogs[from] = backlog
}

// canServe reports whether the replica may evaluate (invariant 1).
func (g *group) canServe() bool {
	return g.role.serving && g.role.pause != frozen && !g.state.desc.HasGiven()
}

// covers reports whether spans lie in the shard. An empty span lies in any shard.
func (g *group) covers(spans []kv.Range) bool {
	own := g.state.desc.Range()
	for _, s := range spans {
		if !s.Empty() && !own.ContainsRange(s) {
			return false
		}
	}
	return g.cfg.Shard != kv.SystemShard && !g.state.desc.HasGiven()
}

// write adds the writes of a transaction to the batch.
func (g *group) write(b engine.Batch, rev kv.Revision, part mvcc.Part) error {
	if err := g.writeVersions(b, rev, part); err != nil {
		return err
	}
	return g.writeIndexes(b, rev, part)
}

func (g *group) writeVersions(b engine.Batch, rev kv.Revision, part mvcc.Part) error {
	if err := mvcc.ApplyVersions(b, g.derived, g.cfg.Shard, rev, part); err != nil {
		return err
	}
	g.written += int64(len(part.Writes))
	g.size.Add(part.Writes)
	return nil
}

// writeIndexes adds the history and the lease index of writes. The child of a split that is being
// prepared gets them too.
func (g *group) writeIndexes(b engine.Batch, rev kv.Revision, part mvcc.Part) error {
	if err := mvcc.IndexPart(b, g.cfg.Shard, rev, part, kv.Range{}); err != nil {
		return err
	}
	if g.reshaping.movingLeases {
		if err := mvcc.DetachPart(b, g.state.desc.Merge.With, part); err != nil {
			return err
		}
	}
	if split := g.state.desc.Split; split != nil {
		return mvcc.IndexPart(b, split.Child, rev, part, split.Keys(g.state.desc.Range()))
	}
	return nil
}

// nextSeq returns a new sequence number.
func (g *group) nextSeq() uint64 {
	g.seq++
	return g.seq
}

// proposeEntry proposes an entry, and reports whether Raft took it.
func (g *group) proposeEntry(data []byte) bool {
	return g.proposeEntries([]*raftpb.Entry{{Data: data}})
}

// proposeEntries proposes entries. It returns false if Raft took none of them.
func (g *group) proposeEntries(entries []*raftpb.Entry) bool {
	err := g.raft.Step(&raftpb.Message{
		Type: raftpb.MsgProp.Enum(), From: new(uint64(g.id)), Entries: entries,
	})
	return err == nil
}

// answer sends a response.
func (g *group) answer(to Origin, resp *wire.Response, out *Output) {
	if to.ID == 0 {
		return
	}
	out.Answers = append(out.Answers, to.Answer(*resp))
}

func (g *group) fail(to Origin, err error, out *Output) {
	if errors.Is(err, mvcc.ErrManyKeys) {
		g.answer(to, &wire.Response{Code: wire.CodeManyKeys}, out)
		return
	}
	g.answer(to, &wire.Response{Code: wire.CodeOf(err), Text: err.Error()}, out)
}

// refuse answers that this replica does not lead, and names the leader.
func (g *group) refuse(to Origin, out *Output) {
	leader := g.Leader()
	if leader == g.cfg.Node {
		leader = 0 // this replica led until a moment ago
	}
	g.answer(to, &wire.Response{Code: wire.CodeNotLeader, Leader: leader}, out)
}

// timedOut reports whether a request that came at since has waited for longer than
// RequestTimeout.
func (g *group) timedOut(now, since wire.Instant) bool {
	return since < now-wire.Instant(g.cfg.Timing.RequestTimeout)
}

// expires reports whether the sender of a request is about to time out. A transaction
// that is not proposed yet is refused now, because after a timeout the sender would not
// know that it has no effect.
func (g *group) expires(now, since wire.Instant) bool {
	timeout := wire.Instant(g.cfg.Timing.RequestTimeout)
	return since < now-timeout+timeout/expiryShare
}

// expiryShare reserves a tenth of the timeout for the answer.
const expiryShare = 10

// lastIndex returns the last index of the log on stable storage.
func (g *group) lastIndex() uint64 {
	last, err := g.cfg.Log.LastIndex()
	if err != nil {
		return 0
	}
	return last
}

// broken panics: an invariant does not hold, and going on would spread the damage.
func (g *group) broken(index uint64, format string, args ...any) {
	panic(fmt.Sprintf("replica: shard %v, term %d, index %d: %s", g.cfg.Shard, g.role.term, index,
		fmt.Sprintf(format, args...)))
}

// eachRecord calls f with the entries of one kind of metadata: the suffixes of their
// keys, and their values.
func (g *group) eachRecord(kind keyspace.Kind, f func(suffix, value []byte) error) error {
	_, err := g.someRecords(kind, nil, math.MaxInt, f)
	return err
}

// someRecords is eachRecord for up to count entries, from a suffix on. It returns the next suffix,
// nil after the last.
func (g *group) someRecords(
	kind keyspace.Kind, from []byte, count int, f func(suffix, value []byte) error,
) (next []byte, err error) {
	start := keyspace.MetaKey(nil, g.cfg.Shard, kind, from...)
	it, err := g.cfg.Engine.NewIter(start, keyspace.MetaKey(nil, g.cfg.Shard, kind+1))
	if err != nil {
		return nil, err
	}
	defer func() { _ = it.Close() }()
	for on := it.First(); on; on, count = it.Next(), count-1 {
		suffix := slices.Clone(it.Key()[len(start)-len(from):])
		if count == 0 {
			return suffix, nil
		}
		if err := f(suffix, slices.Clone(it.Value())); err != nil {
			return nil, fmt.Errorf("shard %v: %w", g.cfg.Shard, err)
		}
	}
	return nil, it.Error()
}

// someLeases visits one kind of metadata about up to count leases, from an ID on. It returns the
// next lease, 0 after the last.
func (g *group) someLeases(
	kind keyspace.Kind, from kv.LeaseID, count int, visit func(id kv.LeaseID, value []byte) error,
) (next kv.LeaseID, err error) {
	start := binary.BigEndian.AppendUint64(keyspace.MetaKey(nil, g.cfg.Shard, kind), uint64(from))
	it, err := g.cfg.Engine.NewIter(start, keyspace.MetaKey(nil, g.cfg.Shard, kind+1))
	if err != nil {
		return 0, err
	}
	defer func() { _ = it.Close() }()
	for on := it.First(); on; on, count = it.Next(), count-1 {
		_, _, suffix, err := keyspace.ParseMetaKey(it.Key())
		if err != nil {
			return 0, err
		}
		id, err := keyspace.ParseLeaseMetaSuffix(suffix)
		if err != nil || count == 0 {
			return id, err
		}
		if err := visit(id, it.Value()); err != nil {
			return 0, fmt.Errorf("shard %v: lease %d: %w", g.cfg.Shard, id, err)
		}
	}
	return 0, it.Error()
}

// deleteRecord deletes a transaction's record of one kind.
func (g *group) deleteRecord(b engine.Batch, kind keyspace.Kind, id wire.TxnID) error {
	return b.Delete(txnKey(g.cfg.Shard, kind, id))
}

// snapshotMeta describes the engine's current state.
func (g *group) snapshotMeta() *raftpb.Snapshot {
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{
		ConfState: g.state.desc.ConfState(),
		Index:     new(g.state.applied.Index),
		Term:      new(g.state.applied.Term),
	}}
}
