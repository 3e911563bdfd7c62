package sim

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Network has the messages of a Cluster. It loses and delays only those that the test
// tells it to.
type Network struct {
	Messages []Message
	// Drop and Hold, if set, report whether a message is lost, and whether it stays in
	// transit for now.
	Drop, Hold func(*Message) bool
	// Delay, if set, returns how long the messages of a link take.
	Delay func(from, to kv.NodeID) time.Duration
	cut   map[link]bool
}

// Message is a message in transit.
type Message struct {
	From, To kv.NodeID
	wire.Message
	arrives Time
}

// RaftOf returns the message of a shard's Raft group, nil if it is none.
func (m *Message) RaftOf(shard kv.ShardID) *wire.Raft {
	if m.Raft != nil && m.Raft.Shard == shard {
		return m.Raft
	}
	return nil
}

// send sends a message, encoded and decoded as on a real network.
func (d *Cluster) send(from, to kv.NodeID, m *wire.Message) {
	data := wire.AppendMessage(nil, m)
	d.c.network.checkFaithful(m, data)
	decoded, rest, err := wire.DecodeMessage(data)
	if err != nil || len(rest) > 0 {
		d.c.failf("a message of %v does not decode: %w", from, err)
	}
	sent := Message{From: from, To: to, Message: decoded}
	if d.Delay != nil {
		delay := d.Delay(from, to)
		sent.arrives = d.c.now + Time(delay)
		d.c.after(delay, func() {}) // Wait stops there
	}
	d.Messages = append(d.Messages, sent)
}

// deliver delivers all messages that may arrive now. It reports whether there were any.
func (d *Cluster) deliver() (busy bool) {
	messages := d.Messages
	d.Messages = nil
	for i := range messages {
		if d.deliverOne(&messages[i]) {
			busy = true
		}
	}
	return busy
}

// deliverOne delivers a message, unless it is lost or held.
func (d *Cluster) deliverOne(m *Message) bool {
	to := d.c.nodes[m.To]
	switch {
	case m.arrives > d.c.now:
		d.Messages = append(d.Messages, *m)
	case to.state == down:
		d.refuse(m)
	case d.cut[link{m.From, m.To}] || d.Drop != nil && d.Drop(m):
	case to.suspended || d.Hold != nil && d.Hold(m):
		d.Messages = append(d.Messages, *m)
	default:
		to.receive(m.From, m.Message)
		return true
	}
	return false
}

// refuse tells the sender of a request that its receiver is down. A cut link loses
// messages silently.
func (d *Cluster) refuse(m *Message) {
	if from := d.c.nodes[m.From]; m.Request != nil && from.serves() {
		from.unreachable(m.To)
	}
}

// Receive delivers a message at once.
func (d *Cluster) Receive(m *Message) { d.c.nodes[m.To].receive(m.From, m.Message) }

// Step delivers the oldest message that may arrive, and runs workers and disks until
// they are idle. It reports whether there was a message.
func (d *Cluster) Step() bool {
	for range len(d.Messages) {
		m := d.Messages[0]
		d.Messages = d.Messages[1:]
		if d.deliverOne(&m) {
			d.Work()
			return true
		}
	}
	return false
}

// Isolate cuts the links between a node and some others, by default all.
func (d *Cluster) Isolate(n *Node, from ...*Node) {
	if len(from) == 0 {
		from = d.Others(n)
	}
	if d.cut == nil {
		d.cut = map[link]bool{}
	}
	for _, o := range from {
		d.cut[link{n.ID, o.ID}], d.cut[link{o.ID, n.ID}] = true, true
	}
}

// Connect ends all cuts.
func (d *Cluster) Connect() { clear(d.cut) }

// Heal ends all cuts, Drop, Hold and Delay.
func (d *Cluster) Heal() {
	d.Connect()
	d.Drop, d.Hold, d.Delay = nil, nil, nil
}
