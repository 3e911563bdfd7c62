package node

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/pace"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// While logBehindBytes wait for the node's log, over all shards, its leaders propose no writes.
// From backlogBytes on, the node also accepts no entries from other leaders.
const logBehindBytes = 16 << 20

// updateBackpressure pauses writes while the engine or the log is behind. Otherwise
// commits would block on the engine, and with them the thread, which also sends
// heartbeats. Background work slows down before that, but if a disk is full, the sweep has to
// free it soon.
func (t *thread) updateBackpressure() {
	space := t.node.space
	t.worker.Replicas().SetRoom(space.room(), space.overQuota.Load() || len(space.alarms()) > 0)
	lag, waiting := engine.Lag(space.engineLag.Load()), t.node.writer.Waiting()
	t.worker.Replicas().SetStrained(lag >= engine.Strained)
	t.pressure.Store(uint32(t.worker.Replicas().Pressure()))
	t.shedding = int(waiting) >= backlogBytes(t.node.cfg.MemoryBytes)
	pause := waiting >= logBehindBytes || lag == engine.Behind
	if pause != t.writesPaused {
		t.writesPaused = pause
		t.worker.Replicas().PauseWrites(pause)
	}
}

// pressure returns the highest pressure of the node's workers.
func (s *threads) pressure() (highest pace.Pressure) {
	for _, t := range s.get() {
		highest = max(highest, pace.Pressure(t.pressure.Load()))
	}
	return highest
}

// measureLag asks the engine how far it is behind.
func (s *space) measureLag() {
	lag := s.engine.Lag()
	s.engineLag.Store(int32(lag))
	if lag == engine.Behind {
		s.behindCount.Add(1)
	}
}

// sheds reports whether to drop a message because its entries would make the log's
// backlog longer. The leader sends them again. Heartbeats and votes still pass.
func (t *thread) sheds(m *wire.Message) bool {
	return t.shedding && m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgApp &&
		len(m.Raft.Msg.GetEntries()) > 0
}
