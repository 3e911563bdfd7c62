package transport

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
)

// turnBytes is how many bytes of appends are sent between two chances for other messages. One
// append may be larger.
const turnBytes = 64 << 10

// appends has Raft's appends that other messages overtake, because there are many. A follower that
// catches up over a slow link gets megabytes for each shard. Those of one shard keep their order,
// and the shards take turns.
type appends struct {
	byShard map[kv.ShardID][]wire.Message
	// turns has the shards of byShard, the next one first.
	turns        []kv.ShardID
	count, bytes int
}

func isAppend(m *wire.Message) bool {
	return m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgApp
}

// has reports whether appends of a shard wait.
func (a *appends) has(shard kv.ShardID) bool { return len(a.byShard[shard]) > 0 }

// put adds an append. It replaces the last one if it repeats that: while a leader probes, it sends
// the same entries again after each heartbeat.
func (a *appends) put(m wire.Message) {
	shard := m.Raft.Shard
	list := a.byShard[shard]
	if last := len(list) - 1; last < 0 {
		a.turns = append(a.turns, shard)
	} else if repeats(m.Raft.Msg, list[last].Raft.Msg) {
		a.count, a.bytes = a.count-1, a.bytes-list[last].SizeHint()
		list = list[:last]
	}
	if a.byShard == nil {
		a.byShard = map[kv.ShardID][]wire.Message{}
	}
	a.byShard[shard] = append(list, m)
	a.count, a.bytes = a.count+1, a.bytes+m.SizeHint()
}

// repeats reports whether an append has all that an earlier one has.
func repeats(m, earlier *raftpb.Message) bool {
	return m.GetTerm() == earlier.GetTerm() && m.GetTo() == earlier.GetTo() &&
		m.GetIndex() == earlier.GetIndex() && len(m.GetEntries()) >= len(earlier.GetEntries())
}

// take moves the next appends to msgs, until it has moved so many bytes.
func (a *appends) take(msgs []wire.Message, bytes int) []wire.Message {
	for left := a.bytes - bytes; a.count > 0 && a.bytes > left; {
		shard := a.turns[0]
		list := a.byShard[shard]
		msgs = append(msgs, list[0])
		a.count, a.bytes = a.count-1, a.bytes-list[0].SizeHint()
		list[0], a.turns = wire.Message{}, a.turns[1:]
		if len(list) == 1 {
			delete(a.byShard, shard)
		} else {
			a.byShard[shard], a.turns = list[1:], append(a.turns, shard)
		}
	}
	return msgs
}
