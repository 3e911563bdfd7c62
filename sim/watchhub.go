package sim

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// hub runs a node's watch.Hub as thread runs a worker. Inputs queue up; then it takes
// all of them, reads the clock, and makes a pass.
type hub struct {
	node      *node
	machine   *watch.Hub
	inbox     []func(now wire.Instant)
	scheduled bool
	ticking   bool
	// held are the effects of a pass after which the process was stopped.
	held *watch.Effects
	// receivers has the receivers of the open streams; lastID is the last stream's ID.
	receivers map[watch.StreamID]Receiver
	lastID    watch.StreamID
	// mapVersion is the version of the last shard map that the hub has learned.
	mapVersion uint64
	timer      wakeTimer
}

func newHub(n *node) *hub {
	return &hub{
		node: n, receivers: map[watch.StreamID]Receiver{},
		machine: watch.New(watch.Config{
			Node: n.id, Map: n.shards.Map(), Limits: kv.DefaultLimits, Bounds: n.c.watchBounds(),
			Began: n.now(), Timers: n.timers,
		}),
	}
}

// watchBounds are small, so that little load reaches them.
func (c *cluster) watchBounds() watch.Bounds {
	if c.driven != nil {
		return c.driven.options.Watches
	}
	return watch.Bounds{
		WatchesMax: 100, StreamWatchesMax: 20, StreamsMax: 20,
		QueueBytesMax: 2 << 10, AllBytesMax: 6 << 10,
		BatchBytesMax: 600, RecentBytesMax: 1 << 10,
		CatchUpsMax: 2, PassWatchesMax: 3,
		PendingBytesMax: watch.DefaultBounds().PendingBytesMax, // its receivers read no values
	}
}

// post adds an input.
func (h *hub) post(in func(now wire.Instant)) {
	h.inbox = append(h.inbox, in)
	h.wake(h.node.c.between(0, 20*time.Microsecond))
}

func (h *hub) wake(d time.Duration) {
	if !h.scheduled {
		h.scheduled = true
		h.node.whenRunning(d, h.run)
	}
}

func (h *hub) run() {
	h.scheduled = false
	if held := h.held; held != nil {
		h.held = nil
		h.carryOut(held)
		h.wake(0)
		return
	}
	inputs := h.inbox
	h.inbox = nil
	now := h.node.now()
	for _, in := range inputs {
		in(now)
	}
	eff := h.machine.Process(now)
	h.timer.set(h.node, now, eff.WakeAt, h.wake)
	if h.node.c.faults.hiccup(h.node) {
		h.held = &eff
		h.wake(0)
		return
	}
	h.carryOut(&eff)
}

// carryOut carries out the effects of a pass.
func (h *hub) carryOut(eff *watch.Effects) {
	h.node.learn(eff.Map, &h.mapVersion)
	for _, s := range eff.Sends {
		h.node.c.network.send(h.node, h, s.To, wire.Message{Request: s.Request})
	}
	for _, b := range eff.Begun {
		if r := h.receivers[b.Stream]; r != nil {
			r.Begun(b.ID, b.Err)
		}
	}
	for _, d := range eff.Deliveries {
		if r := h.receivers[d.Stream]; r != nil {
			r.Deliver(d)
		}
	}
	if eff.Unfinished {
		// As long as a real hub takes for many watches: events come in between.
		h.wake(h.node.c.between(0, 3*time.Millisecond))
	}
}

// lost implements sender.
func (h *hub) lost(m *wire.Message) {
	h.post(func(now wire.Instant) { h.machine.Lost(now, m.Request) })
}

func (h *hub) unreachable(peer kv.NodeID) {
	h.post(func(now wire.Instant) { h.machine.Unreachable(now, peer) })
}

func (h *hub) receive(from kv.NodeID, resp *wire.Response) {
	h.post(func(now wire.Instant) { h.machine.Receive(now, from, resp) })
}

// open opens a stream. The first one starts the hub's ticks.
func (h *hub) open(tenant kv.ShardID, r Receiver) watch.StreamID {
	h.lastID++
	id := h.lastID
	h.receivers[id] = r
	if h.lastID == 1 {
		h.tick()
	}
	h.post(func(wire.Instant) {
		if !h.machine.Open(id, tenant) {
			h.node.c.failf("%v refuses a stream of watches", h.node.id)
		}
	})
	return id
}

func (h *hub) tick() {
	if !h.ticking {
		h.ticking = true
		h.post(func(now wire.Instant) {
			h.ticking = false
			h.machine.Tick(now)
		})
	}
	h.node.after(h.node.local(tickEvery), h.tick)
}
