package replica

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Replica is one node's replica of a shard. See the package documentation.
type Replica struct {
	*group
	components []component
	// appliers apply the entries of each kind.
	appliers []applier
	outbox   *outbox

	// Transactions within the shard.
	queue     *queue
	proposals *proposals
	revisions *Revisions

	// Transactions over several shards.
	locks     *locks
	prepares  *prepares
	deposits  *deposits
	decisions *decisions
	recovery  *recovery
	clearings *clearings

	// Reads and watches.
	reads   *reads
	closing *Closing
	feed    *eventFeed

	leaseIndex *leaseIndex
	compaction *Compaction
	idling     *Idling
	following  *following
	fence      *fence
	comparison *Comparison
	rivals     *rivals
	samples    *logSamples

	// Changes of the group's members and of its range.
	members     *Members
	snapshots   *Snapshots
	splits      *Splits
	mergeSource *MergeSource
	mergeTarget *MergeTarget

	// Only system shards use these.
	oracleMark   *OracleMark
	leaseRecords *LeaseRecords
	alarms       *Alarms
	records      *records
	clusterMap   *ClusterMap
}

// role is this replica's role in its Raft group.
type role struct {
	term uint64
	// lead is the term's leader, 0 if unknown.
	lead kv.ReplicaID
	// leader means that this replica leads, serving that it has also applied an entry
	// of its term (invariant 1).
	leader, serving bool
	// pause is set while a leader splits its shard.
	pause pauseKind
	// crowded means that the worker has too many replicas to tick: see SetCrowded.
	crowded bool
	// installing counts the snapshots that are being installed. No reads run meanwhile.
	installing int
	// savedHard is the last hard state that was saved, or is being saved.
	savedHard hardState
}

// hardState is Raft's hard state. dirty means that the last change is not in a record
// for the log yet.
type hardState struct {
	term, vote, commit uint64
	dirty              bool
}

func (b *hardState) proto() *raftpb.HardState {
	return &raftpb.HardState{Term: new(b.term), Vote: new(b.vote), Commit: new(b.commit)}
}

// StoredID returns the ID of the shard's replica in the engine, 0 if there is none that belongs
// to this node's directory, or if it has applied its own removal.
func StoredID(
	e engine.Reader, shard kv.ShardID, node kv.NodeID, inc kv.Incarnation,
) (kv.ReplicaID, error) {
	st, err := loadState(e, shard)
	if errors.Is(err, ErrNoState) {
		return 0, nil
	}
	if self, ok := st.desc.On(node); ok && self.Incarnation == inc {
		return self.ID, err
	}
	return 0, err
}

// Recover repairs a shard's log so that it fits the engine's state. The returned
// record, if any, must be on stable storage before Open.
func Recover(cfg Config) (*raftlog.Record, error) {
	st, err := loadState(cfg.Engine, cfg.Shard)
	if err != nil {
		return nil, err
	}
	rec, _, err := recoverLog(cfg.Log, st)
	return rec, err
}

// Open starts a replica from the engine's state, after Recover. It returns ErrNoState
// if the engine has no replica that belongs to this node.
func Open(cfg Config, now wire.Instant) (*Replica, error) {
	st, err := loadState(cfg.Engine, cfg.Shard)
	if err != nil {
		return nil, err
	}
	id, err := ownID(&cfg, &st.desc)
	if err != nil {
		return nil, err
	}
	if id == 0 {
		return nil, fmt.Errorf("%w: shard %v has no replica here", ErrNoState, cfg.Shard)
	}
	_, hard, err := recoverLog(cfg.Log, st)
	if err != nil {
		return nil, err
	}
	applied := st.applied.Index
	if applied == 0 {
		r, err := createEmpty(cfg, id, hard)
		if err == nil {
			r.promise(now, timing.LeaseMax)
		}
		return r, err
	}
	r := newReplica(cfg, id, st)
	if cfg.LeadsFirst && hard.GetTerm() == 1 && hard.GetVote() == 0 && applied == 1 {
		return r, r.leadFirst()
	}
	// Committed entries that are not applied yet may add voters.
	if cfg.Restarted && (st.desc.Voters() > 1 || hard.GetCommit() > applied) {
		r.promise(now, timing.LeaseMax)
	}
	return r, r.start(hard, applied)
}

// Create creates an empty replica, for a snapshot that is about to be installed. desc
// must list the replica.
func Create(cfg Config, desc placement.Descriptor) (*Replica, error) {
	self, ok := desc.On(cfg.Node)
	if !ok || self.Incarnation != cfg.Incarnation {
		return nil, fmt.Errorf("%w: shard %v: the snapshot names no replica here",
			ErrNoState, cfg.Shard)
	}
	return createEmpty(cfg, self.ID, &raftpb.HardState{})
}

// load reads the state of the components from the engine.
func (r *Replica) load() error {
	for _, c := range r.components {
		if err := c.load(); err != nil {
			return err
		}
	}
	return nil
}

func (r *Replica) start(hard *raftpb.HardState, applied uint64) error {
	var err error
	r.raft, err = raft.NewRawNode(&raft.Config{
		ID:                        uint64(r.id),
		ElectionTick:              r.cfg.Timing.ElectionTicks,
		HeartbeatTick:             timing.HeartbeatTicks,
		Storage:                   &storage{Group: r.cfg.Log, g: r.group, hard: hard},
		Applied:                   applied,
		AsyncStorageWrites:        true,
		MaxSizePerMsg:             appendBytesMax,
		MaxCommittedSizePerReady:  1 << 20,
		MaxInflightMsgs:           256,
		MaxInflightBytes:          logWindowBytes,
		CheckQuorum:               true,
		PreVote:                   true,
		StepDownOnRemoval:         true,
		DisableProposalForwarding: true,
		Logger:                    raftLogger{r.log},
	})
	if err != nil {
		return fmt.Errorf("shard %v: %w", r.cfg.Shard, err)
	}
	r.role.term, r.clock.openedIn = hard.GetTerm(), hard.GetTerm()
	r.role.savedHard = hardState{
		term: hard.GetTerm(), vote: hard.GetVote(), commit: hard.GetCommit(),
	}
	return r.load()
}

// Campaign starts an election at once, without waiting for a timeout.
func (g *group) Campaign() {
	if err := g.raft.Campaign(); err != nil {
		g.log.Debug("campaign failed", "error", err)
	}
}

// leadFirst starts the first leader of a new shard after a split. It elects itself in
// the first term with the votes of all, without asking them: they can't have another
// candidate in that term (Config.LeadsFirst). For the same reason its own vote counts
// before it is saved.
func (r *Replica) leadFirst() error {
	before := &raftpb.HardState{Term: new(uint64(0)), Commit: new(uint64(1))}
	if err := r.start(before, 1); err != nil {
		return err
	}
	r.Campaign()
	for _, t := range []raftpb.MessageType{raftpb.MsgPreVoteResp, raftpb.MsgVoteResp} {
		for _, rep := range r.state.desc.Replicas {
			if rep.Learner {
				continue
			}
			err := r.raft.Step(&raftpb.Message{
				Type: t.Enum(), Term: new(uint64(1)),
				From: new(uint64(rep.ID)), To: new(uint64(r.id)),
			})
			if err != nil {
				return fmt.Errorf("shard %v: the vote of replica %d: %w", r.cfg.Shard, rep.ID, err)
			}
		}
	}
	return nil
}

// Tick is called at a fixed interval, unless the shard is idle. It drives elections,
// heartbeats, and the regular work of a leader. It reports whether Ready or background work
// may have something to do.
func (r *Replica) Tick(now wire.Instant, out *Output) bool {
	r.tickRaft()
	r.postponed = max(0, r.postponed-1)
	r.snapshots.checkReceivers()
	r.snapshots.uncacheLog()
	for _, c := range r.components {
		c.tick(now, out)
	}
	return r.raft.HasReady() || len(r.applying.messages) > 0 || r.feed.buffer.on ||
		len(r.closing.waiting) > 0 || r.idling.isPending()
}

// Receive handles a message from a replica on another node. It panics with ErrOldCopy or
// ErrDiverged if the message shows that.
func (r *Replica) Receive(now wire.Instant, node kv.NodeID, m *wire.Raft) {
	msg := m.Msg
	if !r.checkHistory(now, m) || r.members.isFromOtherDirectory(m) {
		return
	}
	from := kv.ReplicaID(msg.GetFrom())
	r.rememberUnknown(&r.state.desc, from, node)
	switch msg.GetType() {
	case raftpb.MsgSnap, raftpb.MsgProp:
		return // snapshots are streamed, proposals never forwarded
	case raftpb.MsgVote, raftpb.MsgPreVote:
		if r.refuseVote(now, msg) {
			return
		}
		r.idling.forgetSilent(now)
		if r.isLastVoter(from) {
			msg.LogTerm = new(msg.GetTerm()) // so that Raft takes its log for the better one
		}
	case raftpb.MsgHeartbeat:
		if msg.GetTerm() >= r.role.term {
			r.receiveHeartbeat(now, from, m)
		}
	case raftpb.MsgApp:
		if len(msg.GetEntries()) > 0 && r.members.declinesEntries() {
			return
		}
	case raftpb.MsgTimeoutNow:
		if r.members.quarantine.on {
			return
		}
		if r.members.postponeOffer(now, msg) {
			r.idling.use(now)
			return
		}
	case raftpb.MsgReadIndex:
		r.reads.fromFollowers = append(r.reads.fromFollowers, msg)
		return
	case raftpb.MsgHeartbeatResp:
		if r.role.leader && msg.GetTerm() == r.role.term {
			r.leaderLease.acked(from, m.Stamp)
			r.leaderLease.timed(now, from, m.Stamp)
			r.idling.answered(from, m.Idle)
			r.noteBacklog(from, m.Backlog)
		}
	}
	if msg.GetType() != raftpb.MsgHeartbeatResp || !m.Idle {
		r.idling.use(now)
	}
	if err := r.raft.Step(msg); err != nil {
		r.log.Debug("message not taken", "type", msg.GetType(), "from", from, "error", err)
	}
}

func (r *Replica) receiveHeartbeat(now wire.Instant, from kv.ReplicaID, m *wire.Raft) {
	r.renewPromise(now, from, m)
	r.closed.promised(m.Closed, m.ClosedIndex)
	if m.ClosedIndex > 0 {
		r.locks.takeSilences(m.Silences)
		r.members.catchUp.heard(now, m.ClosedIndex)
		r.members.noteApplied(now)
		received := max(r.outbox.acks.last, r.state.applied.Index)
		r.members.measureLag(now, m.ClosedIndex, received)
		r.members.noteLeaderState(m, received)
	}
}

// Unreachable is called when messages to a node are lost.
func (r *Replica) Unreachable(now wire.Instant, node kv.NodeID) {
	if !r.role.leader || r.idling.on { // an idle leader has no entries on their way
		return
	}
	if to, ok := r.state.desc.On(node); ok {
		r.raft.ReportUnreachable(uint64(to.ID))
		r.idling.use(now) // until Raft has reached the replica again, or it is silent
	}
}

// Status returns the replica's state. Only a leader fills Replicas.
func (r *Replica) Status() kv.ShardStatus {
	// A removed replica never campaigns, so Raft would keep the last leader for ever.
	if r.Leader() == 0 || r.state.desc.IsRemoved(r.id) {
		return r.LeaderlessStatus()
	}
	st := r.ownStatus()
	if st.Leader = r.Leader(); !r.role.leader {
		return st
	}
	if p := r.mergeSource.planned; p != nil {
		st.MergesInto = p.Into
	}
	st.Changing, st.NoSpace = !r.members.ChangeSettled(), r.alarms.IsFull()
	last := r.lastIndex()
	for _, rep := range r.state.desc.Replicas {
		match := r.members.match(rep.ID)
		list := &st.Replicas
		if r.members.isStandby(&rep) {
			list = &st.Standbys
		}
		*list = append(*list, kv.ReplicaStatus{
			ID: rep.ID, Node: rep.Node, Learner: rep.Learner,
			Match: match, Lag: last - min(match, last),
			Silent: r.members.silent(rep.ID),
		})
	}
	return st
}

// LeaderlessStatus is Status as if the replica knew no leader, and did not lead itself.
func (r *Replica) LeaderlessStatus() kv.ShardStatus {
	st := r.ownStatus()
	st.Nodes = r.state.desc.VotingNodes()
	return st
}

func (r *Replica) ownStatus() kv.ShardStatus {
	basic := r.raft.BasicStatus()
	return kv.ShardStatus{
		ID: r.cfg.Shard, Start: r.state.desc.Start, End: r.state.desc.End,
		Term: basic.GetTerm(), Commit: basic.GetCommit(), Applied: r.state.applied.Index,
		Revision: r.state.applied.Revision, Replica: r.id, Joining: r.members.Joining(),
	}
}
