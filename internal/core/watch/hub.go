package watch

import (
	"bytes"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// StreamID identifies a stream of the node. It is never 0 and never reused.
type StreamID uint64

// Hub runs the watches of a node. See the package documentation.
type Hub struct {
	cfg      Config
	now      wire.Instant
	streams  map[StreamID]*stream
	groups   groups
	catchUps catchUps
	tenants  tenants
	rpc      *shardrpc.Client
	// awaitingProgress are the streams with progress requests that are not answered.
	awaitingProgress []*stream
	// ended are the streams that are closed, and still have watches.
	ended []*stream
	// resuming are the streams that have room for their paused watches.
	resuming []*stream
	// added counts the watches since the start.
	added   uint64
	pollers pollers
	load    Load
	effects Effects
	// spare is memory for the deliveries of a later call of Process.
	spare []Delivery
}

// Effects are the tasks for the caller of Process, each kind in its order. The caller
// owns the slices, and may return them with Reuse.
type Effects struct {
	Sends      []Send
	Begun      []Begun
	Deliveries []Delivery
	// Map is a newer shard map, which the node may not know yet; nil for none.
	Map *placement.Map
	// Unfinished asks for another call of Process, even if there is no input.
	Unfinished bool
	// WakeAt asks for one at a time before the next tick, 0 for none.
	WakeAt wire.Instant
}

// Send is a request to a node, which may be this one.
type Send struct {
	To      kv.NodeID
	Request *wire.Request
}

// Begun answers an Add: every event from now on is delivered, or Err is the reason for
// a refusal. It precedes the deliveries to the watch.
type Begun struct {
	Stream StreamID
	ID     kv.WatchID
	Err    error
}

// Delivery is a response for the receiver of a stream. The receiver must not change the
// slices in it, which other streams share. It reports Bytes to Consumed.
type Delivery struct {
	Stream   StreamID
	Response kv.WatchResponse
	Bytes    int
	// Reserved is what Config.Reserve was asked for.
	Reserved int
	// Omits is set if events have Omitted values. The receiver then sets Response.Complete.
	Omits bool
}

// Load has the counters and sizes of a hub.
type Load struct {
	// Streams and Watches are open; Slow watches are unsynced or paused.
	Streams, Watches, Slow int
	// QueueBytes is the number of bytes that are delivered and not consumed.
	QueueBytes int
	// Events and CatchUps count since the start: events delivered, and watches that had
	// to catch up.
	Events, CatchUps uint64
}

// New makes a hub without streams.
func New(cfg Config) *Hub {
	h := &Hub{
		cfg: cfg, streams: map[StreamID]*stream{},
		groups:   groups{byShards: map[shardSpan]*group{}},
		tenants:  tenants{byID: map[kv.ShardID]*tenant{}},
		catchUps: catchUps{open: map[class]*catchUp{}},
	}
	h.rpc = shardrpc.New(shardrpc.Config{
		// Each process of the node has its own part of 2^55 IDs.
		Node: cfg.Node, FirstID: Owner<<56 | mix(uint64(cfg.Began))>>9,
		Map: cfg.Map, MapChanged: h.mapChanged, Timers: cfg.Timers,
		Send: func(_ wire.Instant, to kv.NodeID, req *wire.Request) {
			h.effects.Sends = append(h.effects.Sends, Send{to, req})
		},
	})
	return h
}

// Process returns the effects of the inputs since the last call.
func (h *Hub) Process(now wire.Instant) Effects {
	h.now = now
	h.rpc.EndPauses(now)
	h.effects.Unfinished = h.dropEnded()
	if h.startCatchUps() {
		h.effects.Unfinished = true
	}
	h.resume()
	h.askOracles()
	eff := h.effects
	eff.WakeAt = h.catchUps.wakeAt(now, wire.Earlier(eff.WakeAt, h.rpc.SoonAt()))
	h.effects = Effects{Deliveries: h.spare}
	h.spare = nil
	return eff
}

// spareMax bounds the memory that spare keeps, in deliveries.
const spareMax = 100_000

// Reuse takes finished effects back, to reuse their memory.
func (h *Hub) Reuse(eff Effects) {
	if cap(eff.Deliveries) <= spareMax {
		clear(eff.Deliveries)
		h.spare = eff.Deliveries[:0]
	}
}

// Open begins a stream of a tenant. It reports false if there are too many.
func (h *Hub) Open(id StreamID, of kv.ShardID) bool {
	if len(h.streams) >= h.cfg.Bounds.StreamsMax {
		return false
	}
	h.streams[id] = &stream{id: id, tenant: h.tenant(of), watches: map[kv.WatchID]*watch{}}
	return true
}

// ShareEvents notes that a stream's receiver makes no copy of its own of events.
func (h *Hub) ShareEvents(id StreamID) {
	if s := h.streams[id]; s != nil {
		s.shares = true
	}
}

// Add starts a watch under an ID that is new on the stream. Begun follows.
func (h *Hub) Add(now wire.Instant, on StreamID, id kv.WatchID, req kv.WatchRequest) {
	h.now = now
	s := h.streams[on]
	if err := h.check(s, &req); err != nil {
		h.reportBegun(on, id, err)
		return
	}
	req.Start, req.End = bytes.Clone(req.Start), bytes.Clone(req.End)
	h.added++
	w := &watch{id: id, stream: s, req: req, number: h.added}
	s.add(w)
	h.load.Watches++
	if req.From != 0 {
		w.pos = req.From - 1
		h.reportBegun(on, id, nil)
	}
	// Only the oracle knows whether a recovery has lost the events that the watch begins with.
	isNearGap := s.tenant.shards.System.Gap.Hides(req.From, kv.RevisionMax)
	if g := h.groups.byShards[w.span()]; g != nil && req.AfterKnown && !isNearGap {
		h.start(w, min(w.pos, g.pos))
		return
	}
	h.awaitRevision(w)
}

func (h *Hub) reportBegun(on StreamID, id kv.WatchID, err error) {
	h.effects.Begun = append(h.effects.Begun, Begun{on, id, err})
}

func (h *Hub) check(s *stream, req *kv.WatchRequest) error {
	b := &h.cfg.Bounds
	switch {
	case s == nil:
		return kv.ErrStopped
	case h.load.Watches >= b.WatchesMax:
		return fmt.Errorf("%w: the node has %d watches", kv.ErrTooManyRequests, h.load.Watches)
	case len(s.watches) >= b.StreamWatchesMax:
		return fmt.Errorf("%w: the stream has %d watches", kv.ErrTooManyRequests, len(s.watches))
	}
	return h.cfg.Limits.CheckWatch(req)
}

// Remove ends a watch. Some of its deliveries may still be unconsumed.
func (h *Hub) Remove(now wire.Instant, on StreamID, id kv.WatchID) {
	h.now = now
	if s := h.streams[on]; s != nil && s.watches[id] != nil {
		h.drop(s.watches[id])
	}
}

// drop forgets a watch.
func (h *Hub) drop(w *watch) {
	h.detach(w)
	w.state = ended
	w.stream.remove(w)
	h.load.Watches--
	h.answerProgress()
}

// Close ends a stream. Its watches get nothing more, and Process removes them.
func (h *Hub) Close(now wire.Instant, on StreamID) {
	h.now = now
	s := h.streams[on]
	if s == nil {
		return
	}
	delete(h.streams, on)
	s.ended, s.progress = true, nil
	h.ended = append(h.ended, s)
	h.load.QueueBytes -= s.bytes
}

// dropEnded removes some watches of streams that have ended, and reports whether any are left.
func (h *Hub) dropEnded() (unfinished bool) {
	for left := h.cfg.Bounds.PassWatchesMax; left > 0 && len(h.ended) > 0; {
		if list := h.ended[0].list; len(list) > 0 {
			h.drop(list[len(list)-1])
			left--
			continue
		}
		h.ended[0] = nil
		h.ended = h.ended[1:]
	}
	return len(h.ended) > 0
}

// Consumed frees room in a stream's queue: its receiver has taken bytes of deliveries.
func (h *Hub) Consumed(now wire.Instant, on StreamID, bytes int) {
	h.now = now
	s := h.streams[on]
	if s == nil {
		return
	}
	s.bytes -= bytes
	h.load.QueueBytes -= bytes
	if len(s.progress) > 0 {
		h.answerProgress()
	}
	if !s.resuming && h.canResume(s) {
		s.resuming, h.resuming = true, append(h.resuming, s)
	}
}

// Granted resumes a stream after Config.Reserve has refused it, or after TakeBack.
func (h *Hub) Granted(now wire.Instant, on StreamID) {
	if s := h.streams[on]; s != nil {
		s.starved = false
		h.Consumed(now, on, 0)
	}
}

// Progress requests a response with ID 0 once all current watches of the stream have
// reached a revision that is current after this call.
func (h *Hub) Progress(now wire.Instant, on StreamID) {
	h.now = now
	if s := h.streams[on]; s != nil && len(s.progress) < progressMax {
		h.awaitProgress(s)
	}
}

// Receive handles a node's response.
func (h *Hub) Receive(now wire.Instant, from kv.NodeID, resp *wire.Response) {
	h.now = now
	h.rpc.Receive(now, from, resp)
}

// Lost handles a request that never left this node.
func (h *Hub) Lost(now wire.Instant, req *wire.Request) {
	h.now = now
	h.rpc.Lost(now, req.ID)
}

// Unreachable handles the loss of the connection to a node: its responses may be lost.
func (h *Hub) Unreachable(now wire.Instant, node kv.NodeID) {
	h.now = now
	h.rpc.Unreachable(now, node)
}

// Tick repeats requests that are due. It is called a few times a second.
func (h *Hub) Tick(now wire.Instant) {
	h.now = now
	h.rpc.Tick(now)
	h.startLeaderless()
	for _, g := range h.groups.list {
		if t := g.tenant; now-t.checkedAt > checkEvery {
			t.checkGroups = true
			h.tenants.needs(t)
		}
	}
	for _, r := range h.readers() {
		r.ask()
	}
	for _, s := range h.resuming {
		s.resumed = nil // they may be far behind, or their shard down: the next batch need not wait
	}
}

// readers returns all readers, in an order that is the same in every simulated run.
func (h *Hub) readers() (list []*reader) {
	for _, g := range h.groups.list {
		list = append(list, &g.reader)
	}
	for _, c := range h.catchUps.running {
		list = append(list, &c.reader)
	}
	return list
}

// Load returns counters and sizes. It is cheap.
func (h *Hub) Load() Load {
	l := h.load
	l.Streams, l.Slow = len(h.streams), l.Watches
	for _, g := range h.groups.list {
		l.Slow -= g.index.size
	}
	return l
}
