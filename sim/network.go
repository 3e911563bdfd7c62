package sim

import (
	"hash/crc32"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// network carries messages between nodes, encoded as on a real one. It delays, drops,
// repeats and reorders them. It never repeats a client's write: writes rely on the
// transport, which sends a request at most once.
type network struct {
	c *cluster
	// cut holds the links that are down, by direction.
	cut map[link]bool
	// last is the arrival time of each link's last message.
	last map[link]Time
	// slowUntil is until when each link delays the oracle's answers.
	slowUntil map[link]Time
	// apart has the isolated replicas, by shard and node: their raft messages are lost
	// both ways. Other messages of these nodes arrive.
	apart map[kv.ShardID]kv.NodeID
	splitNews
	// sent counts messages.
	sent int
	// strayed is when the last request went to a shard that is not in the newest map.
	strayed Time
}

type link struct{ from, to kv.NodeID }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sender is notified of messages that were never sent.
type sender interface{ lost(m *wire.Message) }

func (n *network) send(from *node, by sender, to kv.NodeID, m wire.Message) {
	c := n.c
	if c.driven != nil {
		c.driven.send(from.id, to, &m)
		return
	}
	c.probe.sent(from, to, &m)
	if q := m.Request; q != nil && q.Shard != kv.SystemShard && c.shards.Shard(q.Shard) == nil {
		n.strayed = c.now
	}
	if m.Heartbeats != nil {
		m.Heartbeats = n.withoutApart(link{from.id, to}, m.Heartbeats)
	}
	if to == from.id {
		// Messages between threads of a node are neither lost nor reordered.
		l := link{to, to}
		n.last[l] = max(n.last[l], c.now+Time(c.between(0, 20*time.Microsecond)))
		from.after(time.Duration(n.last[l]-c.now), func() { from.receive(to, m) })
		return
	}
	peer := c.nodes[to]
	if peer == nil {
		return // the sender's map has a node that nobody has started yet
	}
	data := wire.AppendMessage(make([]byte, 0, m.SizeHint()), &m)
	n.checkFaithful(&m, data)
	l := link{from.id, to}
	if n.cut[l] || peer.state == down {
		n.lose(from, by, peer, m)
		return
	}
	if n.isApart(l, &m) || n.isUntold(to, &m) || c.chance(c.cfg.Net.Drop) {
		c.probe.struck(FaultDrop)
		c.trace.note("drop", uint64(from.id), uint64(to), uint64(len(data)))
		return
	}
	if n.delays(from.id, &m) {
		n.carry(l, data, c.between(0, lateRevisionMax))
		return
	}
	if late := n.slowOracle(l, &m); late > 0 {
		c.probe.struck(FaultLag)
		n.carry(l, data, late)
		return
	}
	if late := c.lag(&m); late > 0 {
		c.probe.struck(FaultLag)
		n.carry(l, data, late)
		if isWrite(&m) || c.chance(0.5) {
			return
		}
	}
	n.carry(l, data, 0)
	if c.chance(c.cfg.Net.Duplicate) && !isWrite(&m) {
		c.probe.struck(FaultRepeat)
		n.carry(l, data, 0)
	}
	n.replay(l, &m, data)
}

// A copy of a message may arrive up to replayMax later: after the transaction, lease, merge or term
// that it belongs to, and after others have taken its place. Of routine messages only one part in
// routinePart as many are replayed.
const (
	replayMax   = 6 * time.Second
	routinePart = 30
)

// replay may deliver a message again, much later.
func (n *network) replay(l link, m *wire.Message, data []byte) {
	p := n.c.cfg.Net.Replay
	if isRoutine(m) {
		p /= routinePart
	}
	if p > 0 && !isWrite(m) && n.c.chance(p) {
		n.c.probe.struck(FaultRepeat)
		n.carry(l, data, 1+n.c.between(0, replayMax))
	}
}

// isRoutine reports whether a message is of a kind that every run has thousands of.
func isRoutine(m *wire.Message) bool {
	switch {
	case m.Raft != nil:
		t := m.Raft.Msg.GetType()
		return t == raftpb.MsgApp || t == raftpb.MsgAppResp ||
			t == raftpb.MsgHeartbeat || t == raftpb.MsgHeartbeatResp
	case m.Request != nil:
		q := m.Request
		return q.Range != nil || q.Oracle != nil || q.PollEvents != nil || q.Close != nil ||
			q.Compare != nil
	}
	return m.Greeting == nil
}

// isApart reports whether a message is from or to an isolated replica.
func (n *network) isApart(l link, m *wire.Message) bool {
	if m.Raft == nil {
		return false
	}
	return n.isShardApart(l, m.Raft.Shard)
}

func (n *network) isShardApart(l link, shard kv.ShardID) bool {
	node := n.apart[shard]
	return node != 0 && (node == l.from || node == l.to)
}

// withoutApart removes the heartbeats from or to isolated replicas.
func (n *network) withoutApart(l link, m *wire.Heartbeats) *wire.Heartbeats {
	left := *m
	left.Shards = slices.DeleteFunc(slices.Clone(m.Shards), func(h wire.Heartbeat) bool {
		return n.isShardApart(l, h.Shard)
	})
	return &left
}

// carry delivers a message after a delay. Others may overtake a late one.
func (n *network) carry(l link, data []byte, late time.Duration) {
	at := n.c.now + Time(n.delay(l)+late)
	if n.c.cfg.Net.Ordered && late == 0 {
		at = max(at, n.last[l])
		n.last[l] = at
	}
	n.c.at(at, func() {
		peer := n.c.nodes[l.to]
		if n.cut[l] || peer.state == down || late > 0 && n.c.healed {
			return
		}
		m, rest, err := wire.DecodeMessage(data)
		if err != nil || len(rest) > 0 {
			n.c.failf("message from %v to %v does not decode: %v", l.from, l.to, err)
		}
		sum := crc32.Checksum(data, castagnoli)
		n.c.trace.note("deliver", uint64(l.to), uint64(l.from), uint64(sum))
		if n.c.trace.wordy() && (!n.c.cfg.Brief || telling(&m)) {
			n.c.trace.sayf("%v ← %v %s", l.to, l.from, describe(&m))
		}
		peer.receive(l.from, m)
	})
}

func (n *network) delay(l link) time.Duration {
	net := &n.c.cfg.Net
	d := n.c.oneWay(l) + net.DelayMin + n.c.around(net.DelayMean)
	if n.c.chance(net.Slow) {
		d += n.c.between(0, net.DelayMax)
	}
	return d
}

// lose drops a message for which there is no connection. The sender learns that it was
// never sent, or later that the node is unreachable, or nothing; by is nil for a
// greeting.
func (n *network) lose(from *node, by sender, peer *node, m wire.Message) {
	c := n.c
	c.probe.struck(FaultLoss)
	c.trace.note("lose", uint64(peer.id), 0, 0)
	if by == nil {
		return
	}
	if peer.gone || c.healed { // all know that, since its connections were closed
		from.after(c.around(100*time.Microsecond), func() { by.lost(&m) })
		return
	}
	switch c.rng.IntN(4) {
	case 0:
		from.after(c.around(100*time.Microsecond), func() { by.lost(&m) })
	case 1:
		from.after(c.around(50*time.Millisecond), func() {
			if !c.healed { // or it would fail the last requests
				from.unreachable(peer.id)
			}
		})
	}
}

// telling reports whether a message is a step of a transaction over several shards. All
// others are routine.
func telling(m *wire.Message) bool {
	step := stepOf(m)
	return step != noStep && step != stepNumbered
}

func isWrite(m *wire.Message) bool {
	q := m.Request
	return q != nil && (q.Txn != nil && !mvcc.ReadOnly(q.Txn) || q.Lease.Once() ||
		q.Alarm.Once() || q.Sequence != nil ||
		q.Compact != nil && q.Shard.IsSystem())
}
