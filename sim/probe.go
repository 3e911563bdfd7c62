package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// probe detects rare states from outside: by messages, disks, crashes and the replicas'
// exported state. It changes nothing in the run, and draws no random numbers.
type probe struct {
	c *cluster
	Coverage
	// streams are the snapshots in transit.
	streams []*stream
	// reigns has the time of each shard's last change of leader.
	reigns map[kv.ShardID]Time
	ledger
}

// ledger has the transactions and requests that the probe follows.
type ledger struct {
	txns map[wire.TxnID]*txnSight
	// settling maps requests for the outcome of a transaction to the transaction,
	// deciding the requests to a primary for its decision.
	settling, deciding map[question64]wire.TxnID
	// numbers maps requests for several revisions to their receiver.
	numbers map[question64]kv.NodeID
}

// question64 names a request: the node that sent it, and its ID there.
type question64 struct {
	node kv.NodeID
	id   uint64
}

func newProbe(c *cluster) *probe {
	return &probe{c: c, reigns: map[kv.ShardID]Time{}, ledger: ledger{
		txns:     map[wire.TxnID]*txnSight{},
		settling: map[question64]wire.TxnID{}, deciding: map[question64]wire.TxnID{},
		numbers: map[question64]kv.NodeID{},
	}}
}

// sent looks at a message that a node sends, if only to itself.
func (p *probe) sent(from *node, to kv.NodeID, m *wire.Message) {
	switch {
	case m.Raft != nil:
		p.sentRaft(from, to, m.Raft)
	case m.Request != nil:
		p.asked(from, to, m.Request)
	case m.Response != nil:
		p.answered(from, to, m.Response)
	}
}

func (p *probe) sentRaft(from *node, to kv.NodeID, m *wire.Raft) {
	if m.Msg.GetType() != raftpb.MsgTimeoutNow || from.id == to {
		return
	}
	p.reigns[m.Shard] = p.c.now // the next leader is about to start
	if p.locksOf(from, m.Shard) > 0 {
		p.reached(TransferDuringPrepare)
	}
	if p.c.network.cut[link{from.id, to}] || !p.c.nodes[to].serves() {
		p.reached(TransferLost)
	}
}

func (p *probe) locksOf(n *node, shard kv.ShardID) int {
	if !n.serves() {
		return 0
	}
	if r := n.threadOf(shard).worker.Replica(shard); r != nil {
		return r.Load().Locks
	}
	return 0
}

// promiseTime is how long a restarted voter keeps its promise.
const promiseTime = 500 * time.Millisecond

// received looks at a message that a process receives.
func (p *probe) received(n *node, from kv.NodeID, m *wire.Message) {
	switch {
	case m.Raft != nil:
		t := m.Raft.Msg.GetType()
		if (t == raftpb.MsgVote || t == raftpb.MsgPreVote) && n.boot > 1 &&
			p.c.now < n.clock.booted+Time(promiseTime) && !p.leaderless(m.Raft.Shard) {
			p.reached(PromiseAsked)
		}
	case m.Request != nil:
		p.tookRequest(n, from, m.Request)
	case m.Response != nil:
		p.tookResponse(n, from, m.Response)
	}
}

// reign is called when a replica is first seen leading in a term.
func (p *probe) reign(r *replica.Replica, shard kv.ShardID) {
	p.reigns[shard] = p.c.now
	for _, s := range p.streams {
		if s.head.Shard == shard {
			p.reached(SnapshotDuringElection)
		}
	}
	if r.Load().Clearing > 0 {
		p.reached(ClearAcrossReign)
	}
	for _, other := range p.c.replicas(shard) {
		if other != r && other.Idling().On() {
			p.reached(IdleDuringElection)
		}
	}
	for _, rep := range r.Descriptor().Replicas {
		if rep.Learner {
			p.reached(WipedDuringElection)
		}
	}
	for _, whom := range p.numbers {
		if shard == p.c.shards.Oracle() && whom != r.Leader() {
			p.reached(OracleLostInBatch)
		}
	}
	if shard != kv.SystemShard {
		return
	}
	for _, op := range p.c.waiting {
		if op.Alarm != nil && op.Alarm.Request.Once() {
			p.reached(AlarmAcrossReign)
		}
	}
}

// changed compares a replica's state with its previous one.
func (p *probe) changed(t *thread, r *replica.Replica, before, after seen) {
	if before.leading && !after.leading && before.requests > 0 {
		p.reached(DeposedInFlight)
	}
	if !before.leading && after.leading {
		for _, other := range p.c.replicas(r.Shard()) {
			if other != r && other.Leading() {
				p.reached(TwoLeaders)
			}
		}
	}
	if after.leading && before.ordered < after.ordered && after.ordered < before.revision {
		p.reached(WriteOvertaken)
	}
	if after.putInto > 0 {
		p.reached(PutDuringClear)
		if before == (seen{}) {
			p.reached(RestartedWithPuts)
		}
	}
	if after.clearing > 0 {
		switch {
		case before == (seen{}):
			p.reached(ClearOfRestarted)
		case after.compacted > before.compacted:
			p.reached(CompactionDuringClear)
		}
	}
	for _, s := range p.streams {
		if s.from != t || s.head.Shard != r.Shard() {
			continue
		}
		if after.compacted > before.compacted {
			p.reached(CompactionDuringSnapshot)
		}
		if after.swept > before.swept {
			p.reached(SweepDuringSnapshot)
		}
	}
}

// leaderless reports whether a shard has no serving leader.
func (p *probe) leaderless(shard kv.ShardID) bool { return p.c.leader(shard) == nil }

// anyLeaderless reports whether a range touches a shard without a leader.
func (p *probe) anyLeaderless(r kv.Range) bool {
	for _, s := range p.c.shards.Shards {
		if s.Range.Overlaps(r) && p.leaderless(s.ID) {
			return true
		}
	}
	return false
}

// streamed looks at a snapshot that begins.
func (p *probe) streamed(s *stream) {
	p.streams = append(p.streams, s)
	if p.locksOf(s.from.node, s.head.Shard) > 0 {
		p.reached(LocksDuringSnapshot)
	}
	if r := s.from.worker.Replica(s.head.Shard); r != nil && r.Load().Clearing > 0 {
		p.reached(ClearDuringSnapshot)
	}
	if !s.to.serves() {
		return
	}
	if r := s.to.threadOf(s.head.Shard).worker.Replica(s.head.Shard); r != nil &&
		r.Applied().Index > 0 {
		p.reached(SnapshotOfLaggard)
	}
}

// restored looks at a snapshot that its receiver has got whole.
func (p *probe) restored(s *stream) {
	sender := s.from.worker.Replica(s.head.Shard) // nil if it was removed meanwhile
	if s.from.boot != s.from.node.boot || sender == nil || !sender.Leading() {
		p.reached(SnapshotOfDeposed)
	}
	r := s.to.threadOf(s.head.Shard).worker.Replica(s.head.Shard)
	if r != nil && r.Load().Remembered > 0 {
		p.reached(SnapshotOverMemory)
	}
}

// streamEnded forgets a snapshot.
func (p *probe) streamEnded(s *stream) {
	for i, other := range p.streams {
		if other == s {
			p.streams = append(p.streams[:i:i], p.streams[i+1:]...)
			return
		}
	}
}

// finished looks at an operation that ended.
func (p *probe) finished(op *Op) {
	if r := op.Range; r != nil && r.Serializable && op.Err == nil && p.anyLeaderless(r.Range) {
		p.reached(ReadBetweenLeaders)
	}
}

// heard looks at a watch's response.
func (p *probe) heard(w *Watching, r *kv.WatchResponse) {
	if len(r.Events) > 0 && p.anyLeaderless(w.Request.Range) {
		p.reached(WatchBetweenLeaders)
	}
}

// paused looks at a process that is paused between reading its clock and its effects.
func (p *probe) paused(n *node) {
	for _, t := range n.threads {
		for _, s := range p.c.allShards() {
			if r := t.worker.Replica(s.ID); r != nil && r.Leading() && r.Load().Requests > 0 {
				p.reached(PauseWithReads)
				return
			}
		}
	}
}
