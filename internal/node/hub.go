package node

import (
	"maps"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// hub runs a watch.Hub, which serves all watches of the node, on a goroutine of its
// own. Other goroutines reach it through a queue of inputs.
type hub struct {
	node *Node
	// machine is used by the hub's goroutine alone.
	machine *watch.Hub
	running sync.WaitGroup

	mu     sync.Mutex
	ready  sync.Cond
	queue  []hubInput
	ticked bool
	ended  bool
	// streams are the open streams, lastID the ID of the newest.
	streams map[watch.StreamID]*watchStream
	lastID  watch.StreamID
}

// hubInput is called on the hub's goroutine. The number of inputs is bounded by the
// running requests and the clients' calls.
type hubInput func(now wire.Instant, m *watch.Hub)

// startHub begins to serve watches. The threads run already.
func (n *Node) startHub() {
	h := &hub{node: n, streams: map[watch.StreamID]*watchStream{}}
	h.machine = watch.New(watch.Config{
		Node: n.self.ID, Map: n.shards.Map(), Limits: n.cfg.Limits,
		Bounds: n.cfg.hooks.watches, Began: n.cfg.hooks.clock(), Timers: n.cfg.Timers,
		Reserve: func(on watch.StreamID, bytes int) bool {
			s := h.stream(on)
			return s != nil && s.reserve(bytes)
		},
	})
	h.ready.L = &h.mu
	n.hub.Store(h)
	h.running.Go(h.run)
	n.shards.Subscribe(func(m *placement.Map) {
		h.put(func(now wire.Instant, machine *watch.Hub) {
			machine.UpdateMap(now, m)
			h.closeRemoved(m)
		})
	})
}

// closeRemoved closes the streams of removed tenants.
func (h *hub) closeRemoved(m *placement.Map) {
	h.mu.Lock()
	streams := slices.Collect(maps.Values(h.streams))
	h.mu.Unlock()
	for _, s := range streams {
		if m.HasRemoved(s.tenant) {
			s.Close()
		}
	}
}

// endHub ends all streams, and the hub's goroutine.
func (n *Node) endHub() {
	h := n.hub.Load()
	if h == nil {
		return
	}
	h.mu.Lock()
	h.ended = true
	h.ready.Signal()
	streams := h.streams
	h.streams = nil
	h.mu.Unlock()
	for _, s := range streams {
		s.end()
	}
	h.running.Wait()
}

// run handles inputs until the hub ends.
func (h *hub) run() {
	var inputs []hubInput
	timer := newWakeTimer(func() { h.put(func(wire.Instant, *watch.Hub) {}) })
	defer timer.Stop()
	for {
		var ok bool
		if inputs, ok = h.take(inputs); !ok {
			return
		}
		now := h.node.cfg.hooks.clock()
		for _, in := range inputs {
			in(now, h.machine)
		}
		eff := h.machine.Process(now)
		h.carryOut(eff)
		timer.set(now, eff.WakeAt)
		h.machine.Reuse(eff)
	}
}

// put adds an input. It returns false if the hub has stopped.
func (h *hub) put(in hubInput) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.ended {
		return false
	}
	h.queue = append(h.queue, in)
	if len(h.queue) == 1 {
		h.ready.Signal()
	}
	return true
}

// take waits for inputs, and returns all of them. It reuses the memory of last.
func (h *hub) take(last []hubInput) ([]hubInput, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(h.queue) == 0 && !h.ended {
		h.ready.Wait()
	}
	clear(last)
	inputs := h.queue
	h.queue, h.ticked = last[:0], false
	return inputs, !h.ended
}

// tick adds a tick, unless one is waiting.
func (h *hub) tick() {
	h.mu.Lock()
	ticked := h.ticked
	h.ticked = true
	h.mu.Unlock()
	if !ticked {
		h.put(func(now wire.Instant, m *watch.Hub) { m.Tick(now) })
	}
}

func (h *hub) receive(from kv.NodeID, resp *wire.Response) {
	h.put(func(now wire.Instant, m *watch.Hub) { m.Receive(now, from, resp) })
}

func (h *hub) lost(req *wire.Request) {
	h.put(func(now wire.Instant, m *watch.Hub) { m.Lost(now, req) })
}

func (h *hub) unreachable(node kv.NodeID) {
	h.put(func(now wire.Instant, m *watch.Hub) { m.Unreachable(now, node) })
}

// load asks the hub for its counters. It returns false if the hub has stopped.
func (h *hub) load() (watch.Load, bool) {
	answer := make(chan watch.Load, 1)
	if !h.put(func(_ wire.Instant, m *watch.Hub) { answer <- m.Load() }) {
		return watch.Load{}, false
	}
	select {
	case l := <-answer:
		return l, true
	case <-h.node.stopped:
		return watch.Load{}, false
	}
}

func (h *hub) carryOut(eff watch.Effects) {
	if eff.Map != nil {
		h.node.shards.Offer(eff.Map)
	}
	batches := map[kv.NodeID][]wire.Message{}
	for _, s := range eff.Sends {
		batches[s.To] = append(batches[s.To], wire.Message{Request: s.Request})
	}
	for to, batch := range batches {
		h.node.send(to, batch)
	}
	for _, b := range eff.Begun {
		if s := h.stream(b.Stream); s != nil {
			s.begun(b.ID, b.Err)
		}
	}
	for i := 0; i < len(eff.Deliveries); {
		id, first := eff.Deliveries[i].Stream, i
		for i < len(eff.Deliveries) && eff.Deliveries[i].Stream == id {
			i++
		}
		if s := h.stream(id); s != nil {
			s.deliver(eff.Deliveries[first:i])
		}
	}
	if eff.Unfinished {
		h.put(func(wire.Instant, *watch.Hub) {})
	}
}

func (h *hub) stream(id watch.StreamID) *watchStream {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.streams[id]
}
