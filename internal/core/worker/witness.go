package worker

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// ErrReverted means that this node is an old copy, and that the shards can't go on as one state
// with it. A worker panics with it. The node must append to its log once more, and stop.
var ErrReverted = fmt.Errorf("%w, and a shard has no majority without such old copies",
	replica.ErrOldCopy)

const (
	// leaderWait is how long an old copy waits for the other nodes to elect its shards' leaders.
	leaderWait = 10 * timing.Commit
	// tellEvery is the time between two notices to nodes that get no other messages.
	tellEvery = timing.Commit / 10
	// writesSkipped is more than the writes that an old copy can have lost.
	writesSkipped = 1 << 36
)

// Witness keeps the shards from going on from different moments, after machines were reverted to
// snapshots. All workers of a node share one. Its zero value does nothing.
//
// A node counts the writes to its log. Each message has the sender's count, and the receiver saves
// that with its next write. Each message also has the receiver's count, as far as the sender knows
// it. A node whose own count is lower is an old copy, and takes no part in elections until it has
// caught up. So only nodes whose disks could be from one power failure elect leaders.
//
// A cluster whose keys are all in one shard counts nothing. docs/decisions/0077 has the reasons.
type Witness struct {
	// counts is true if the map has several shards with keys. old is true from the message that
	// shows an old copy, until the node has caught up.
	counts, old atomic.Bool
	// voted is true once the node has voted in an election since its start, also for itself.
	voted atomic.Bool

	mu   sync.Mutex
	self kv.NodeID
	// own is the count of the last write, and synced that of the last durable one. Only synced is
	// sent. unsaved means that the log lacks own.
	own, synced wire.LogCount
	unsaved     bool
	// claimed is the highest count of this node that another one has sent.
	claimed wire.LogCount
	peers   map[kv.NodeID]*witnessed
	// changed lists the peers whose counts the log lacks.
	changed []kv.NodeID
	// behind is the number of workers whose replicas have not all caught up since the start. The
	// writes meanwhile count as early, so that an old copy can't outgrow what others know of it.
	behind int
}

// witnessed is what a Witness knows of another node.
type witnessed struct {
	count wire.LogCount
	// told is the last count of this node that was sent there.
	told wire.LogCount
}

// NewWitness returns the Witness of a node with some workers, and adds it to the node's log. random
// names the log, unless that has a name already.
func NewWitness(log *raftlog.Log, self kv.NodeID, workers int, random uint32) *Witness {
	w := &Witness{
		self: self, own: wire.LogCount{Log: max(random, 1)}, unsaved: true, behind: workers,
	}
	for _, note := range log.Notes() {
		count := wire.LogCount{Log: note.Log, Writes: note.Writes, Early: note.Early}
		if note.Node == self {
			w.own, w.synced, w.unsaved = count, count, false
		} else {
			w.peer(note.Node).count = count
		}
	}
	log.SetNoter(w)
	return w
}

// peer returns the entry of another node. w.mu is held.
func (w *Witness) peer(node kv.NodeID) *witnessed {
	if w.peers == nil {
		w.peers = map[kv.NodeID]*witnessed{}
	}
	if w.peers[node] == nil {
		w.peers[node] = new(witnessed)
	}
	return w.peers[node]
}

// Unsaved implements raftlog.Noter. It counts a write with records.
func (w *Witness) Unsaved(notes []raftlog.Note, hasRecords bool) []raftlog.Note {
	w.mu.Lock()
	defer w.mu.Unlock()
	if hasRecords && w.counts.Load() && !w.old.Load() {
		w.own.Early++
		if w.behind == 0 {
			w.own.Writes, w.own.Early = w.own.Writes+1, 0
		}
		w.unsaved = true
	}
	if w.unsaved {
		notes = append(notes, noteOf(w.self, w.own))
	}
	for _, node := range w.changed {
		notes = append(notes, noteOf(node, w.peers[node].count))
	}
	w.unsaved, w.changed = false, w.changed[:0]
	return notes
}

func noteOf(node kv.NodeID, c wire.LogCount) raftlog.Note {
	return raftlog.Note{Node: node, Log: c.Log, Writes: c.Writes, Early: c.Early}
}

// Synced implements raftlog.Noter.
func (w *Witness) Synced() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.unsaved {
		w.synced = w.own
	}
}

// hear takes the counts of a message. It reports whether they newly show an old copy here.
func (w *Witness) hear(from kv.NodeID, c *wire.LogCounts) (found bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if p := w.peer(from); c.Sender.Log != p.count.Log || c.Sender.Exceeds(p.count) {
		p.count = c.Sender
		if !slices.Contains(w.changed, from) {
			w.changed = append(w.changed, from)
		}
	}
	if c.Receiver.Log == w.own.Log && c.Receiver.Exceeds(w.claimed) {
		w.claimed = c.Receiver
	}
	return w.claimed.Exceeds(w.own) && !w.old.Swap(true)
}

// stamp adds the counts to the messages for other nodes.
func (w *Witness) stamp(sends []replica.Send) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range sends {
		if s := &sends[i]; s.To != w.self && w.synced.Log != 0 {
			p := w.peer(s.To)
			s.Message.Counts, p.told = wire.LogCounts{Sender: w.synced, Receiver: p.count}, w.synced
		}
	}
}

// isUntold reports whether no message has told a node this one's count.
func (w *Witness) isUntold(node kv.NodeID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return node != w.self && w.peer(node).told != w.synced
}

// caughtUp is called once by each worker, when all its replicas have caught up.
func (w *Witness) caughtUp() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.behind--
}

// mend ends the state of an old copy that has caught up, and reports whether it has. The count
// skips all that other nodes may know from before the revert.
func (w *Witness) mend() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.behind == 0 && w.old.Swap(false) {
		w.own.Writes, w.unsaved = w.claimed.Writes+writesSkipped, true
	}
	return !w.old.Load()
}

// withdraw takes back all writes. So the node is an old copy after its next start too, even if it
// has made more writes since the revert than it has lost.
func (w *Witness) withdraw() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.own, w.unsaved = wire.LogCount{Log: w.own.Log}, true
	w.behind++ // no other worker mends it any more
}

// IsOldCopy reports whether the node's Witness has found an old copy that has not caught up yet.
func (w *Worker) IsOldCopy() bool { return w.witnessing.old.Load() }

// witnessing is a worker's part of the Witness.
type witnessing struct {
	*Witness
	replicas *Replicas
	effects  *Effects
	// holdsAll is true if the map places a replica of every shard on this node.
	holdsAll bool
	// hasCaughtUp is true once the worker has called Witness.caughtUp.
	hasCaughtUp bool
	// oldSince is when this worker learned of the old copy, and tellAt when notices are due.
	oldSince, tellAt wire.Instant
}

// mapChanged is called with each map, also the first.
func (w *witnessing) mapChanged(m *placement.Map) {
	w.counts.Store(m.Oracle() == kv.SystemShard || len(m.Tenants) > 0)
	w.holdsAll = len(m.ShardsOn(w.replicas.cfg.Node)) == 1+len(m.Shards)+len(m.Tenants)
}

// admits takes the counts of a message, and reports whether the worker may handle it.
func (w *witnessing) admits(now wire.Instant, from kv.NodeID, m *wire.Message) bool {
	if m.Counts.Sender.Log != 0 && w.hear(from, &m.Counts) {
		w.replicas.cfg.Logger.Warn("the data directory is an old copy, so this node does not "+
			"vote until it has caught up", "peer", from)
		w.judge(now)
	}
	return !w.old.Load() || m.Raft == nil || !isVoteRequest(m.Raft)
}

// lets reports whether the worker may send a message of Raft, and notes a vote.
func (w *witnessing) lets(m *wire.Raft) bool {
	switch kind := m.Msg.GetType(); {
	case kind == raftpb.MsgVote, kind == raftpb.MsgVoteResp && !m.Msg.GetReject():
		if w.old.Load() {
			return false
		}
		w.voted.Store(true)
	case kind == raftpb.MsgPreVote:
		return !w.old.Load()
	}
	return true
}

func (w *witnessing) tick(now wire.Instant) {
	if !w.hasCaughtUp && !w.hasReplica(isCatchingUp) {
		w.hasCaughtUp = true
		w.caughtUp()
	}
	if w.old.Load() {
		w.judge(now)
	} else {
		w.oldSince = 0
	}
	if w.counts.Load() && now >= w.tellAt && w.replicas.cfg.Slot.has(kv.SystemShard) {
		w.tellAt = now + w.replicas.cfg.Timing.Of(tellEvery)
		w.tellOthers()
	}
}

// tellOthers sends the count to the nodes that lack it, such as other followers. The announcement
// of no map has no other effect, and gets no answer.
func (w *witnessing) tellOthers() {
	for _, node := range w.replicas.members() {
		if w.isUntold(node) {
			w.effects.send(node, wire.Message{Request: &wire.Request{
				Maintenance: wire.Maintenance{Map: &wire.MapRequest{Announce: true}},
			}})
		}
	}
}

// judge decides whether an old copy goes on, waits or stops.
//
// If it has voted before it knew, old copies may lead some shards, and newer nodes others. That is
// ruled out only if this node follows the leaders of all shards. Then the old copies have gone on
// together, and it is the newer node that has another history.
func (w *witnessing) judge(now wire.Instant) {
	if w.oldSince == 0 {
		w.oldSince = now
	}
	leads := func(r *replica.Replica) bool { return r.Leader() == w.replicas.cfg.Node }
	voted := w.voted.Load() || w.hasReplica(leads) // a sole voter sends no vote
	if (!voted || w.holdsAll) && w.mend() {
		return
	}
	isLeaderless := func(r *replica.Replica) bool { return isCatchingUp(r) && r.Leader() == 0 }
	isLate := now > w.oldSince+w.replicas.cfg.Timing.Of(leaderWait)
	if voted {
		w.withdraw()
	}
	if voted || isLate && w.hasReplica(isLeaderless) {
		panic(ErrReverted)
	}
}

func isCatchingUp(r *replica.Replica) bool { return !r.Members().HasCaughtUp() }

// hasReplica reports whether one of the worker's replicas matches.
func (w *witnessing) hasReplica(matches func(*replica.Replica) bool) bool {
	return slices.ContainsFunc(w.replicas.order, func(shard kv.ShardID) bool {
		return matches(w.replicas.byShard[shard])
	})
}
