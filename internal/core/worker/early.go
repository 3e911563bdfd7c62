package worker

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
)

// earlyMessages has the last vote request or the first entry for each new shard that is
// not open here yet. Otherwise these would be repeated only after an election timeout,
// or the next heartbeat.
type earlyMessages map[kv.ShardID]earlyMessage

type earlyMessage struct {
	from kv.NodeID
	raft *wire.Raft
}

// earlyMax bounds the early messages. If there are more, all are dropped.
const earlyMax = 64

// keep keeps a message until the shard is open, if it is one of these.
func (e earlyMessages) keep(from kv.NodeID, m *wire.Raft) {
	first := m.Msg.GetType() == raftpb.MsgApp && m.Msg.GetIndex() == 1 &&
		len(m.Msg.GetEntries()) == 1
	if !first && !isVoteRequest(m) {
		return
	}
	if len(e) >= earlyMax {
		clear(e)
	}
	e[m.Shard] = earlyMessage{from, m}
}

// isVoteRequest reports whether a message asks for a vote.
func isVoteRequest(m *wire.Raft) bool {
	t := m.Msg.GetType()
	return t == raftpb.MsgPreVote || t == raftpb.MsgVote
}
