package node

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// Mode returns the last mode of the cluster that this node has heard of, and its epoch. It is
// cheap.
func (n *Node) Mode() (wire.Mode, uint64) {
	if known := n.system(); known != nil {
		return known.Mode, known.ModeEpoch
	}
	return wire.ModePrimary, 0
}

// Follow reads or sets the cluster's mode, or replays changes of another cluster.
func (s *store) Follow(ctx context.Context, req wire.Follow) (wire.Followed, error) {
	shards := func(m *placement.Map) []kv.ShardID {
		return []kv.ShardID{worker.FollowShard(m, &req)}
	}
	if err := s.checkRoom(shards); err != nil && req.Stores() {
		return wire.Followed{}, err
	}
	r, err := s.doAt(ctx, worker.FollowShard(s.routes(), &req), worker.Request{Follow: &req})
	if err != nil {
		return wire.Followed{}, err
	}
	return *r.Followed, nil
}

// MirrorLease grants or revokes a lease of the cluster that this one follows.
func (s *store) MirrorLease(ctx context.Context, req wire.Lease) error {
	_, err := s.lease(ctx, &req)
	return err
}

// forgetRevisions is called when the mode changes: see worker.Revisions.Forget.
func (n *Node) forgetRevisions() {
	n.forgetAnswers()
	for _, t := range n.threads.get() {
		t.inbox.put(input{run: func(_ wire.Instant, w *worker.Worker) { w.Revisions().Forget() }})
	}
}

func (s *store) forgetAnswers() {
	s.written.Forget(s.written.Get())
	s.answered.Forget(s.answered.Get())
}

// RestoredAt returns the revision of the backup from which the node has started, or 0.
func (n *Node) RestoredAt() kv.Revision {
	if restored := n.dir.Desc.Restored; restored != nil {
		return restored.Revision
	}
	return 0
}

// Founding returns the short form of the cluster's founding, or 0 until the node knows it.
func (n *Node) Founding() kv.FoundingID { return n.membership.state().Founding.ID() }

// restoredTopic has an answer from a node that runs for the first time since it was restored.
const restoredTopic = "just-restored"

func (n *Node) answerRestored([]byte) []byte {
	if n.RestoredAt() == 0 || n.membership.restarted {
		return nil
	}
	return []byte{1}
}

// IsJustRestored implements follow.Config.IsJustRestored.
func (n *Node) IsJustRestored(ctx context.Context) bool {
	says := func(a meter.Answer) bool { return len(a.Data) > 0 }
	return !n.membership.restarted && slices.ContainsFunc(n.AskAll(ctx, restoredTopic, nil), says)
}
