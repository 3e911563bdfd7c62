package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// holdSomebody delays a node's writes for a while, as package node does while its
// engine or its log is behind. In every third case the node also drops entries from
// leaders, as it does when its log is far behind.
func (c *faults) holdSomebody() {
	n := c.anybody()
	if !n.serves() {
		return
	}
	c.probe.struck(FaultHold)
	shedding := c.rng.IntN(3) == 0
	n.note("hold", 0, 0)
	c.trace.sayf("the engine of %v is behind, it takes no entries: %v", n.id, shedding)
	n.hold(true, shedding)
	n.after(c.around(400*time.Millisecond), func() { n.hold(false, false) })
}

// hold pauses the writes of a node's workers, or resumes them.
func (n *node) hold(held, shedding bool) {
	n.shedding = shedding
	for _, t := range n.threads {
		t.post(input{call: func(wire.Instant) {
			t.worker.Replicas().SetStrained(held)
			t.worker.Replicas().PauseWrites(held)
		}})
	}
}

// sheds reports whether a node drops a message because it has entries.
func (n *node) sheds(m *wire.Message) bool {
	return n.shedding && m.Raft != nil && m.Raft.Msg.GetType() == raftpb.MsgApp &&
		len(m.Raft.Msg.GetEntries()) > 0
}

// fillSomebody fills a node's disk for a while.
func (c *faults) fillSomebody() {
	n := c.anybody()
	if !n.serves() {
		return
	}
	c.probe.struck(FaultHold)
	c.fill(n, []health.Room{health.RoomReserve, health.RoomSpent}[c.pick(2)])
	c.after(c.around(1500*time.Millisecond), func() { c.fill(n, health.RoomAmple) })
}

// fill sets the room of a disk, and tells the running nodes which disks are full, as their monitors
// would. They learn of no other fault, so a full node may stay absent although it is needed.
func (c *faults) fill(n *node, room health.Room) {
	if c.cfg.Faults.Fill == 0 {
		return
	}
	n.note("fill", uint64(room), 0)
	c.trace.sayf("the disk of %v has room %d", n.id, room)
	n.setRoom(room)
	var found health.Findings
	for _, id := range c.order {
		if c.nodes[id].disk.room != health.RoomAmple {
			full := kv.Finding{Kind: health.DiskFull, Node: id, Severity: kv.SeverityFailed}
			found = append(found, full)
		}
	}
	for _, id := range c.order {
		for _, t := range c.nodes[id].threads {
			t.post(input{call: func(wire.Instant) { t.worker.Replicas().SetFindings(found) }})
		}
	}
}

func (n *node) setRoom(room health.Room) {
	if n.disk.room == room {
		return
	}
	n.disk.room = room
	for _, t := range n.threads {
		t.post(input{call: func(wire.Instant) { t.worker.Replicas().SetRoom(room, false) }})
	}
}
