package replica

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/compare"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Comparison compares this replica with the others: see package compare. It adds nothing to the
// log, and works while the replica sleeps. comparison_leader.go has the leader's side.
type Comparison struct {
	noops
	*group
	outbox     *outbox
	splits     *Splits
	quarantine *Quarantine
	// awaited is the question whose index is not applied yet, nil for none.
	awaited *question
	// hashing means that a HashJob runs. hashed is the stamp of the last one.
	hashing bool
	hashed  wire.Instant
	// comparedAt is when this replica last took part in a comparison, 0 for never.
	comparedAt wire.Instant
	// round has only the position on a follower, which goes on from there if it is elected.
	round compare.Round
	term  comparingTerm
}

// question is a wire.CompareAsk with its sender.
type question struct {
	wire.Compare
	from kv.NodeID
}

// HashJob is a part to read outside of the worker. The caller closes View, and calls Hashed.
type HashJob struct {
	compare.Part
	View engine.Snapshot
	// Haste is Routine only on the leader, whose own pause then sets the pace.
	Haste Haste
	asked question
}

// ComparedAt returns when the replica last took part in a comparison, 0 for never.
func (c *Comparison) ComparedAt() wire.Instant { return c.comparedAt }

// Receive handles a message, also one from this replica itself.
func (c *Comparison) Receive(now wire.Instant, from kv.NodeID, m *wire.Compare, out *Output) {
	switch {
	case m.Op == wire.CompareAsk && m.Replica == c.id:
		if !c.role.leader {
			c.round = compare.Round{Position: string(m.Position)}
		}
		c.awaited = &question{*m, from}
		c.committed(now, out)
	case m.Op == wire.CompareDiffers && m.Replica == c.id && m.Stamp == c.hashed:
		c.quarantine.begin()
	case c.role.serving:
		c.receiveAsLeader(now, from, m)
	}
}

// load forgets what a snapshot has made obsolete.
func (c *Comparison) load() error {
	c.awaited, c.hashed = nil, 0
	return nil
}

// waitsFor reports whether the batch must be committed before an entry, to be compared.
func (c *Comparison) waitsFor(e *raftpb.Entry) bool {
	return c.awaited != nil && c.awaited.Index+1 == e.GetIndex()
}

// committed begins to hash once the awaited index is applied.
func (c *Comparison) committed(now wire.Instant, out *Output) {
	q := c.awaited
	if q == nil || q.Index > c.state.applied.Index && c.canHash() {
		return
	}
	if c.awaited = nil; q.Index != c.state.applied.Index || !c.canHash() {
		c.send(now, q.from, wire.Compare{Op: wire.CompareRefused, Stamp: q.Stamp}, out)
		return
	}
	c.hashing, c.hashed = true, q.Stamp
	haste := Prompt
	if q.Urgent {
		haste = Urgent
	} else if c.role.leader {
		haste = c.Haste(now)
	}
	out.Hashes = append(out.Hashes, HashJob{
		View: c.shared.NewSnapshot(), Haste: haste, asked: *q,
		Part: compare.Part{
			Shard: c.cfg.Shard, Keys: c.state.desc.Range(), From: string(q.Position),
			Revision: c.state.applied.Revision, Floor: c.state.compacted,
			Bytes: c.cfg.Comparing.PartBytes,
		},
	})
}

// canHash is false while the engine has more or less than the log says: each replica finishes
// splits and merges by itself.
func (c *Comparison) canHash() bool {
	return !c.hashing && !c.quarantine.on && c.role.installing == 0 && !c.IsReshaping()
}

// IsReshaping reports whether the replica has yet to finish a split or a merge.
func (c *Comparison) IsReshaping() bool {
	return c.splits.cleaning.on || c.reshaping.converting || c.state.desc.HasGiven()
}

// Hashed takes the result of a job, nil if it has failed. The leader will wait for pause.
func (c *Comparison) Hashed(
	now wire.Instant, job *HashJob, d *compare.Digest, pause wire.Instant, out *Output,
) {
	if job.asked.Replica != c.id {
		return
	}
	m := wire.Compare{Op: wire.CompareRefused, Stamp: job.asked.Stamp}
	if c.hashing = false; d != nil {
		m.Op, m.Hash, m.Position, m.Pause = wire.CompareDigest, d.Hash, []byte(d.Next), pause
		if !c.role.leader {
			c.comparedAt = now
		}
	}
	c.send(now, job.asked.from, m, out)
}

// Remind tells the leader what this follower waits for. Call it about once a second.
func (c *Comparison) Remind(now wire.Instant, out *Output) {
	var op wire.CompareOp
	switch q := c.quarantine; {
	case c.role.leader || c.Leader() == 0:
		return
	case q.setAside:
		op = wire.CompareSetAside
	case q.on:
		op = wire.CompareQuarantined
	case c.hashed == 0 && !q.members.Joining():
		op = wire.CompareWanted
	default:
		return
	}
	c.send(now, c.Leader(), wire.Compare{Op: op}, out)
}

// send sends a message, by default about this replica.
func (c *Comparison) send(now wire.Instant, to kv.NodeID, m wire.Compare, out *Output) {
	if m.Replica = cmp.Or(m.Replica, c.id); to == c.cfg.Node {
		c.Receive(now, to, &m, out)
		return
	}
	out.Sends = append(out.Sends, CompareSend(to, c.cfg.Shard, &m))
}

// CompareSend addresses a message of the comparison.
func CompareSend(to kv.NodeID, shard kv.ShardID, m *wire.Compare) Send {
	req := &wire.Request{Shard: shard, Maintenance: wire.Maintenance{Compare: m}}
	return Send{To: to, Message: wire.Message{Request: req}}
}
