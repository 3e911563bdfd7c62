package worker

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Snapshots decides which snapshots the replicas here need, and installs them. A
// snapshot must not overlap the keys of other shards on this node: after a split or a
// merge, these may still be on the way here.
type Snapshots struct {
	cfg       *Config
	replicas  *Replicas
	lifecycle *lifecycle
	effects   *Effects
	// rejected has the time when a shard's leader was last told that this node has no
	// replica.
	rejected map[kv.ShardID]wire.Instant
}

// requestMissing answers a leader that replicates to a replica which this node does not
// have. It rejects entries like an empty log, so that the leader sends a snapshot. It
// also answers heartbeats, for which raft waits before it repeats a failed snapshot,
// but without timestamp and context, so that the answer counts for no lease and no
// read.
//
// A leader that believes the log to be here repeats the rejected entry at once, so it
// gets an answer at most every retryMin.
func (s *Snapshots) requestMissing(now wire.Instant, from kv.NodeID, m *wire.Raft) {
	if wait, err := s.awaitsSplit(now, m.Shard); err != nil || wait && !s.isForUnopened(m) {
		return // raft repeats it
	}
	to := kv.ReplicaID(m.Msg.GetTo())
	if gone, err := replica.WasDeleted(s.cfg.Engine, m.Shard, to); gone || err != nil {
		return // with an answer a deposed leader would go on leading
	}
	answer := &raftpb.Message{From: m.Msg.To, To: m.Msg.From, Term: m.Msg.Term}
	switch m.Msg.GetType() {
	case raftpb.MsgApp:
		if last, ok := s.rejected[m.Shard]; ok && now < last+retryMin {
			return
		}
		s.rejected[m.Shard] = now
		answer.Type, answer.Index = raftpb.MsgAppResp.Enum(), m.Msg.Index
		answer.Reject, answer.RejectHint = new(true), new(uint64(0))
		answer.LogTerm = new(uint64(0))
	case raftpb.MsgHeartbeat:
		answer.Type = raftpb.MsgHeartbeatResp.Enum()
	default:
		return
	}
	s.effects.send(from, wire.Message{Raft: &wire.Raft{Shard: m.Shard, Msg: answer}})
}

// isForUnopened reports whether a message is a heartbeat for a replica that is split off here, and
// waits for the engine's flush. That may take so long that its first leader would step down.
func (s *Snapshots) isForUnopened(m *wire.Raft) bool {
	if m.Msg.GetType() != raftpb.MsgHeartbeat {
		return false
	}
	held, err := replica.StoredID(s.cfg.Engine, m.Shard, s.cfg.Node, s.cfg.Incarnation)
	return err == nil && held == kv.ReplicaID(m.Msg.GetTo())
}

// Offer checks whether this node needs a snapshot that another node starts to send. The
// error says why not. If the replica here has all of it already, Offer tells the
// leader.
func (s *Snapshots) Offer(now wire.Instant, h *wire.SnapshotHeader) error {
	desc, err := placement.DecodeDescriptor(h.Descriptor)
	if err != nil {
		return err
	}
	if desc.Shard != h.Shard || !s.cfg.Slot.has(h.Shard) {
		return kv.Invalid("snapshot: its descriptor is of shard %v, not of %v", desc.Shard, h.Shard)
	}
	if r, ok := s.replicas.touch(h.Shard); ok {
		if err := r.CheckSnapshot(now, h); err != nil {
			return err
		}
		if !r.Snapshots().Needs(h) {
			r.Snapshots().Decline(h)
			return fmt.Errorf("%w: the snapshot of shard %v is not needed", kv.ErrInvalid, h.Shard)
		}
		if !r.IsEmpty() {
			return s.awaitsSource(&desc)
		}
	}
	if wait, err := s.awaitsSplit(now, h.Shard); wait || err != nil {
		return cmp.Or(err, kv.Because(kv.ErrNotReady, "shard %d is about to be split off here",
			uint32(h.Shard)))
	}
	to := kv.ReplicaID(h.Msg.GetTo())
	if gone, err := replica.WasDeleted(s.cfg.Engine, h.Shard, to); gone || err != nil {
		return cmp.Or(err, kv.Invalid("shard %d has removed the replica %d, which was here",
			uint32(h.Shard), uint64(to)))
	}
	if other, err := replica.Overlapping(s.cfg.Engine, &desc); other != 0 || err != nil {
		return cmp.Or(err, errOverlap(other, h.Shard))
	}
	self, ok := desc.On(s.cfg.Node)
	if !ok || self.Incarnation != s.cfg.Incarnation || self.ID != to {
		return fmt.Errorf("%w: shard %v names no replica here", kv.ErrInvalid, h.Shard)
	}
	return nil
}

// Restore installs a received snapshot, which replaces the spans that NewIngest returned
// before. It creates the replica if there is none yet.
func (s *Snapshots) Restore(
	now wire.Instant, h *wire.SnapshotHeader, spans []engine.Span, in engine.Ingest,
) error {
	desc, err := placement.DecodeDescriptor(h.Descriptor)
	if err != nil {
		return joinAbort(err, in)
	}
	// The claim comes before Offer looks at the engine: another worker's snapshot is in either.
	claimed, err := s.cfg.Claims.take(s.cfg.Engine, desc, in)
	if err != nil {
		return joinAbort(err, in)
	}
	r, err := s.receiver(now, h, desc, spans)
	if err != nil {
		return joinAbort(err, claimed)
	}
	r.Snapshots().Install(now, h, claimed)
	return nil
}

// receiver returns the replica that installs a snapshot, if that is still needed.
func (s *Snapshots) receiver(
	now wire.Instant, h *wire.SnapshotHeader, desc placement.Descriptor, spans []engine.Span,
) (*replica.Replica, error) {
	if err := s.Offer(now, h); err != nil {
		return nil, err
	}
	switch current, err := replica.SnapshotSpans(s.cfg.Engine, &desc); {
	case err != nil:
		return nil, err
	case !slices.EqualFunc(spans, current, sameSpan):
		return nil, kv.Because(kv.ErrConflict, "shard %d was split here meanwhile", uint32(h.Shard))
	}
	if r, ok := s.replicas.touch(h.Shard); ok {
		return r, r.NoteMissed(&desc)
	}
	r, err := s.lifecycle.createMissed(h.Shard, kv.ReplicaID(h.Msg.GetTo()))
	if r != nil || err != nil {
		return r, err
	}
	return s.lifecycle.create(desc)
}

// NewIngest is replica.NewIngest for a snapshot's header.
func NewIngest(e engine.Engine, h *wire.SnapshotHeader) (engine.Ingest, []engine.Span, error) {
	desc, err := placement.DecodeDescriptor(h.Descriptor)
	if err != nil {
		return nil, nil, err
	}
	return replica.NewIngest(e, &desc, h.Msg.GetSnapshot().GetMetadata().GetIndex())
}

func sameSpan(a, b engine.Span) bool {
	return bytes.Equal(a.Start, b.Start) && bytes.Equal(a.End, b.End)
}

func joinAbort(err error, in engine.Ingest) error {
	if abortErr := in.Abort(); abortErr != nil {
		return fmt.Errorf("%w; and the ingest was not aborted: %v", err, abortErr)
	}
	return err
}

// Sent is called when a snapshot stream has ended.
func (s *Snapshots) Sent(h *wire.SnapshotHeader, ok bool) {
	if r, here := s.replicas.touch(h.Shard); here {
		r.Snapshots().Sent(h, ok)
	}
}

// IsWanted reports whether a snapshot that is being sent is still of use.
func (s *Snapshots) IsWanted(h *wire.SnapshotHeader) bool {
	r := s.replicas.byShard[h.Shard]
	return r != nil && r.Snapshots().IsWanted(h)
}

// KeptBytes returns how much log of a shard is kept for the receivers of snapshots.
func (s *Snapshots) KeptBytes(shard kv.ShardID) int64 {
	if r := s.replicas.byShard[shard]; r != nil {
		return r.Snapshots().KeptBytes()
	}
	return 0
}

// awaitsSplit reports whether a shard without data here will come from a split on this
// node, or is split off but not open yet. Until then this node must take no snapshot of
// it, which would overlap the parent's keys. It must also wait for the parent, if that
// still has to arrive: the parent's snapshot may be from before the split. A shard that
// the map does not have yet must wait too.
func (s *Snapshots) awaitsSplit(now wire.Instant, shard kv.ShardID) (bool, error) {
	m := s.replicas.rpc.Map()
	child := s.replicas.rpc.Shard(shard)
	if child == nil && (m.MergedShard(shard) != nil || m.HasRemoved(shard)) {
		return true, nil // the shard no longer exists
	}
	if child == nil {
		s.replicas.rpc.RefreshMap(now)
		return true, nil
	}
	if child.Parent == kv.SystemShard && child.Tenant == nil {
		return false, nil
	}
	if _, ok := s.replicas.byShard[shard]; !ok {
		held, err := replica.StoredID(s.cfg.Engine, shard, s.cfg.Node, s.cfg.Incarnation)
		if err != nil || held != 0 {
			return true, err
		}
	}
	if child.Tenant != nil {
		return false, nil
	}
	for parent := m.Shard(child.Parent); parent != nil; parent = m.Shard(parent.Parent) {
		keys, ok, err := replica.Keys(s.cfg.Engine, parent.ID)
		awaited := !ok && (slices.Contains(parent.Nodes, s.cfg.Node) ||
			slices.Contains(m.StandbysOf(parent), s.cfg.Node))
		if err != nil || awaited || ok && keys.Contains(child.Range.Start) {
			return true, err
		}
		if parent.Parent == kv.SystemShard {
			break
		}
	}
	return false, nil
}

// awaitsSource returns an error if a snapshot has the keys of a merged shard whose
// replica here has not given them yet.
func (s *Snapshots) awaitsSource(desc *placement.Descriptor) error {
	if !desc.HasTaken() {
		return nil
	}
	other, err := replica.Overlapping(s.cfg.Engine, desc)
	if other == 0 && err == nil {
		other, err = replica.AwaitedSource(s.cfg.Engine, desc)
	}
	if other == 0 || err != nil {
		return err
	}
	return kv.Because(kv.ErrNotReady, "shard %d still has keys here that shard %d has taken",
		uint32(other), uint32(desc.Shard))
}
