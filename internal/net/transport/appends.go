package transport

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// quantumBytes is how many bytes of appends are sent before other messages get a chance. A
// single append may exceed it.
const quantumBytes = 64 << 10

// appends is the low-priority queue for a backlog of Raft appends. It avoids head-of-line
// blocking: a follower that catches up over a slow link gets megabytes per shard. Shards
// are served round-robin, each in FIFO order.
type appends struct {
	byShard map[kv.ShardID][]wire.Message
	// roundRobin lists the shards of byShard in the order in which they are served.
	roundRobin   []kv.ShardID
	count, bytes int
}

func isAppend(m *wire.Message) bool {
	return m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgApp
}

// has reports whether a shard has queued appends.
func (a *appends) has(shard kv.ShardID) bool { return len(a.byShard[shard]) > 0 }

// put queues an append, replacing the shard's last one if m repeats it. A probing leader
// resends the same entries after each heartbeat.
func (a *appends) put(m wire.Message) {
	shard := m.Raft.Shard
	list := a.byShard[shard]
	if last := len(list) - 1; last < 0 {
		a.roundRobin = append(a.roundRobin, shard)
	} else if repeats(m.Raft.Msg, list[last].Raft.Msg) {
		a.count, a.bytes = a.count-1, a.bytes-queuedBytes(&list[last])
		list = list[:last]
	}
	if a.byShard == nil {
		a.byShard = map[kv.ShardID][]wire.Message{}
	}
	a.byShard[shard] = append(list, m)
	a.count, a.bytes = a.count+1, a.bytes+queuedBytes(&m)
}

// repeats reports whether m carries all the entries of earlier.
func repeats(m, earlier *raftpb.Message) bool {
	return m.GetTerm() == earlier.GetTerm() && m.GetTo() == earlier.GetTo() &&
		m.GetIndex() == earlier.GetIndex() && len(m.GetEntries()) >= len(earlier.GetEntries())
}

// take moves appends to msgs until it has moved the given number of bytes.
func (a *appends) take(msgs []wire.Message, bytes int) []wire.Message {
	for left := a.bytes - bytes; a.count > 0 && a.bytes > left; {
		shard := a.roundRobin[0]
		list := a.byShard[shard]
		msgs = append(msgs, list[0])
		a.count, a.bytes = a.count-1, a.bytes-queuedBytes(&list[0])
		list[0], a.roundRobin = wire.Message{}, a.roundRobin[1:]
		if len(list) == 1 {
			delete(a.byShard, shard)
		} else {
			a.byShard[shard], a.roundRobin = list[1:], append(a.roundRobin, shard)
		}
	}
	return msgs
}
