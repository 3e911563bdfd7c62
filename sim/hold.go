package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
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
