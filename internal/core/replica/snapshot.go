package replica

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Snapshots has the snapshots that are being sent and received.
type Snapshots struct {
	*group
	members *Members
	samples *logSamples
	// sending has the index of each snapshot that is being sent, by receiver. The log
	// is not truncated above it.
	sending map[kv.ReplicaID]uint64
	// sent has the replicas at which a snapshot has arrived.
	sent map[kv.ReplicaID]receiver
	// received is the snapshot that has arrived here and is not installed yet. It ends
	// at index.
	received engine.Ingest
	index    uint64
}

// take returns the received snapshot that ends at index.
func (s *Snapshots) take(index uint64) engine.Ingest {
	in := s.received
	if s.index != index {
		return nil
	}
	s.received, s.index = nil, 0
	return in
}

// send answers Raft's request for a snapshot with the shard's current state.
func (s *Snapshots) send(to placement.Replica, m *raftpb.Message, out *Output) {
	if s.reshaping.converting || s.state.desc.HasGiven() || s.members.quarantine.on {
		// A part of the history is still under another shard's ID, or the data now
		// belongs to another shard, or it is wrong.
		s.reshaping.snapshotAwaited = true
		s.raft.ReportSnapshot(uint64(to.ID), raft.SnapshotFailure)
		return
	}
	meta := s.snapshotMeta()
	head := &raftpb.Message{
		Type: raftpb.MsgSnap.Enum(), To: m.To, From: m.From, Term: m.Term, Snapshot: meta,
	}
	if s.sending == nil {
		s.sending = map[kv.ReplicaID]uint64{}
		s.sent = map[kv.ReplicaID]receiver{}
	}
	s.sending[to.ID] = meta.GetMetadata().GetIndex()
	s.log.Info("sends a snapshot", "to", to.Node, "index", meta.GetMetadata().GetIndex())
	out.Streams = append(out.Streams, Stream{
		To: to.Node,
		Header: wire.SnapshotHeader{
			Shard: s.cfg.Shard, Msg: head, Descriptor: s.state.desc.Encode(),
			Samples: s.samples.encode(),
		},
		View:  s.cfg.Engine.NewSnapshot(),
		Range: s.state.desc.Range(),
	})
}

// SnapshotSpans returns the spans that a snapshot replaces in an engine: all of the
// shard, and keys that a lagging replica still has although the shard gave them up
// since.
func SnapshotSpans(e engine.Reader, desc *placement.Descriptor) ([]engine.Span, error) {
	keys := desc.Range()
	st, err := loadState(e, desc.Shard)
	if err != nil && !errors.Is(err, ErrNoState) {
		return nil, err
	}
	spans := keyspace.Spans(desc.Shard, keys)
	if err == nil && !st.desc.Range().Empty() && keys.End != nil &&
		(st.desc.End == nil || bytes.Compare(st.desc.End, keys.End) > 0) {
		spans = keyspace.Spans(desc.Shard, kv.Range{Start: keys.Start, End: st.desc.End})
	}
	if err == nil && st.desc.Split != nil {
		spans = append(spans, keyspace.Spans(st.desc.Split.Child, kv.Range{End: []byte{}})...)
	}
	if desc.HasTaken() { // the metadata stays, for the merged shard's replica
		spans = append(spans, keyspace.Spans(desc.Merge.With, kv.Range{End: []byte{}})[1:]...)
	}
	slices.SortFunc(spans, func(a, b keyspace.Span) int { return bytes.Compare(a.Start, b.Start) })
	list := make([]engine.Span, len(spans))
	for i, s := range spans {
		list[i] = engine.Span(s)
	}
	return list, nil
}

// AppliedIn returns a shard's applied index in an engine.
func AppliedIn(e engine.Reader, shard kv.ShardID) (uint64, error) {
	st, err := loadState(e, shard)
	return st.applied.Index, err
}

// Keys returns the range of a shard's replica in an engine; false if there is none, or
// an empty one.
func Keys(e engine.Reader, shard kv.ShardID) (kv.Range, bool, error) {
	st, err := loadState(e, shard)
	if errors.Is(err, ErrNoState) {
		return kv.Range{}, false, nil
	}
	return st.desc.Range(), err == nil && st.applied.Index > 0, err
}

// Overlapping returns another shard that has keys of a shard in an engine, 0 for none. Other
// goroutines may delete shards meanwhile, so it reads them all at one moment.
func Overlapping(live engine.Engine, desc *placement.Descriptor) (kv.ShardID, error) {
	if desc.Shard.IsSystem() {
		return 0, nil
	}
	e := live.NewSnapshot()
	defer func() { _ = e.Close() }()
	list, err := placement.DescribedOver(e, desc.Range())
	for _, shard := range list {
		if shard == desc.Shard || shard.IsSystem() {
			continue
		}
		keys, ok, err := Keys(e, shard)
		if err != nil {
			return shard, err
		}
		if !ok || !keys.Overlaps(desc.Range()) {
			continue
		}
		if given, err := isGivenTo(e, shard, desc); !given || err != nil {
			return shard, err
		}
	}
	return 0, err
}

// Sent is called when a snapshot was sent. ok tells that the receiver has all of it.
func (s *Snapshots) Sent(h *wire.SnapshotHeader, ok bool) {
	to, index := kv.ReplicaID(h.Msg.GetTo()), h.Msg.GetSnapshot().GetMetadata().GetIndex()
	if s.sending[to] != index {
		return // a later one is on its way
	}
	delete(s.sending, to)
	status := raft.SnapshotFailure
	if ok {
		status = raft.SnapshotFinish
		s.arrived(to, index)
	}
	s.raft.ReportSnapshot(uint64(to), status)
}

// Needs reports whether this replica needs an offered snapshot.
func (s *Snapshots) Needs(h *wire.SnapshotHeader) bool {
	index := h.Msg.GetSnapshot().GetMetadata().GetIndex()
	return h.Msg.GetTo() == uint64(s.id) && h.Msg.GetTerm() >= s.role.term &&
		index > s.state.applied.Index && s.received == nil && s.role.installing == 0 &&
		len(s.applying.messages) == 0 && !s.members.quarantine.keepsData()
}

// Decline answers an offered snapshot that this replica does not need. The leader
// believes this replica to be further behind, because acknowledgements were lost, and
// may have truncated the log from there on. Raft sends the leader this replica's index;
// otherwise the leader would offer snapshots for ever.
func (s *Snapshots) Decline(h *wire.SnapshotHeader) {
	index := h.Msg.GetSnapshot().GetMetadata().GetIndex()
	if h.Msg.GetTo() != uint64(s.id) || h.Msg.GetTerm() < s.role.term ||
		index > s.state.applied.Index || s.role.installing > 0 {
		return
	}
	if err := s.raft.Step(h.Msg); err != nil {
		s.log.Debug("snapshot not declined", "error", err)
	}
}

// Install takes a received snapshot, and owns the ingest from then on. A Save installs
// it, if Raft accepts it.
func (s *Snapshots) Install(now wire.Instant, h *wire.SnapshotHeader, in engine.Ingest) {
	if !s.Needs(h) {
		s.discard(in)
		return
	}
	s.received, s.index = in, h.Msg.GetSnapshot().GetMetadata().GetIndex()
	if err := s.raft.Step(h.Msg); err != nil {
		s.log.Warn("snapshot refused", "error", err)
	}
}

// dropReceived drops a snapshot that Raft did not accept.
func (s *Snapshots) dropReceived() {
	if s.received != nil {
		s.discard(s.received)
		s.received, s.index = nil, 0
	}
}

func (s *Snapshots) discard(in engine.Ingest) {
	if err := in.Abort(); err != nil {
		s.log.Warn("snapshot not discarded", "error", err)
	}
}

// restored loads the state from an installed snapshot.
func (r *Replica) restored(out *Output) {
	st, err := loadState(r.cfg.Engine, r.cfg.Shard)
	if err != nil {
		r.broken(0, "snapshot without state: %v", err)
	}
	r.role.installing--
	r.state = st
	if err := r.load(); err != nil {
		r.broken(st.applied.Index, "%v", err)
	}
	r.proposals.abandon(out)
	r.splits.refuseOthers(out)
	r.log.Info("restored from a snapshot", "index", st.applied.Index,
		"revision", st.applied.Revision)
}

// CanTruncate reports whether TruncateLog may find entries to delete. It is cheap.
func (s *Snapshots) CanTruncate() bool {
	first, err := s.cfg.Log.FirstIndex()
	return err == nil && s.state.applied.Index >= first+s.keptEntries()
}

// keptEntries returns how many applied entries the log keeps for slow followers.
func (s *Snapshots) keptEntries() uint64 {
	if s.cfg.Log.Bytes() >= int64(s.partOf(int(s.cfg.Bounds.LogKeepBytes), fullLogs)) {
		return 0
	}
	return uint64(s.partOf(int(s.cfg.Bounds.LogKeepEntries), fullLogs))
}

// TruncateLog deletes log entries that are no longer needed: the engine has applied
// them on stable storage. It keeps the last ones for slow followers.
func (s *Snapshots) TruncateLog(durable uint64) {
	if s.role.installing > 0 {
		return // the engine may be ahead of the log, which will restart after the snapshot
	}
	upTo := durable - min(durable, s.keptEntries())
	if q := s.applying.messages; len(q) > 0 {
		// Raft counts these entries as applied only together.
		upTo = min(upTo, q[0].GetEntries()[0].GetIndex()-1)
	}
	if m := s.state.desc.Merge; m != nil && m.Gives {
		upTo = min(upTo, m.Index-1) // after the merge there are no snapshots
	}
	upTo = min(upTo, s.receiversMatch())
	if s.role.leader && s.cfg.Log.Bytes() < s.followerBytesMax() {
		upTo = min(upTo, s.followersMatch())
	}
	if first, err := s.cfg.Log.FirstIndex(); err == nil && upTo >= first {
		s.cfg.Log.Truncate(upTo)
	}
}

// uncacheLog frees the memory of entries that are applied here, and that no responding
// follower lacks.
func (s *Snapshots) uncacheLog() {
	if !s.cfg.Log.Cached() {
		return
	}
	upTo := s.state.applied.Index
	if s.role.leader {
		upTo = min(upTo, s.followersMatch())
	}
	s.cfg.Log.Uncache(upTo)
}

// catchUpFactor times LogKeepBytes is how much log is kept for followers that respond
// but are behind. For more than that a snapshot is cheaper.
const catchUpFactor = 8

// followersMatch returns the index up to which all responding followers have the log. A
// follower that has just installed a snapshot needs the entries after it. Without them
// it would need another snapshot, again and again under load.
func (s *Snapshots) followersMatch() uint64 {
	upTo := uint64(math.MaxUint64)
	for _, rep := range s.state.desc.Replicas {
		if rep.ID == s.id || !s.responsive(s.members.now, rep.ID) {
			continue
		}
		if match := max(s.members.match(rep.ID), s.sent[rep.ID].index); match > 0 {
			upTo = min(upTo, match)
		}
	}
	return upTo
}
