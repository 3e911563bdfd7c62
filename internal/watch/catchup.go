package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// catchUps are the watches that are behind their group.
type catchUps struct {
	// queued are the watches that wait for their turn. Those in another state by then
	// are skipped.
	queued  []*watch
	running []*catchUp
}

func (c *catchUps) list() []*catchUp { return slices.Clone(c.running) }

// catchUp reads the events that one watch lacks, until it can join its group.
type catchUp struct {
	reader
	watch *watch
}

// queueCatchUp queues a watch that has to catch up.
func (h *Hub) queueCatchUp(w *watch) {
	w.state = queued
	h.catchUps.queued = append(h.catchUps.queued, w)
}

// startCatchUps starts the queued catch-ups, as many as may run at the same time.
func (h *Hub) startCatchUps() {
	c := &h.catchUps
	for len(c.queued) > 0 && len(c.running) < h.cfg.Bounds.CatchUpsMax {
		w := c.queued[0]
		c.queued[0] = nil
		c.queued = c.queued[1:]
		switch {
		case w.state != queued:
		case !h.hasRoom(w.stream):
			h.pause(w)
		default:
			h.startCatchUp(w)
		}
	}
}

func (h *Hub) startCatchUp(w *watch) {
	c := &catchUp{reader: h.newReader(w.shards, min(w.pos, w.syncedAt), w.req.Range), watch: w}
	c.prevKV, c.target = w.req.PrevKV, w.syncedAt
	for _, p := range w.stream.progress {
		c.target = max(c.target, p.at)
	}
	w.state, w.catchUp = catchingUp, c
	h.catchUps.running = append(h.catchUps.running, c)
	h.load.CatchUps++
	if g := h.groups.byShards[groupName(w.shards)]; g != nil && !g.includes(w) {
		g.include(w) // so that its recent events include the watch's
	}
	c.portions.divide(c.cursors)
	c.start(c)
}

// endCatchUp stops reading for a watch.
func (h *Hub) endCatchUp(c *catchUp) {
	c.watch.catchUp = nil
	c.close()
	running := &h.catchUps.running
	*running = slices.DeleteFunc(*running, func(o *catchUp) bool { return o == c })
}

// take implements sink.
func (c *catchUp) take(after, upTo kv.Revision, events []kv.Event) {
	h, w := c.hub, c.watch
	var b batch
	for i := range events {
		if events[i].KV.ModRevision <= h.revisions.floor {
			events[i].Prev = nil // a replica that lags may still have it
		}
		if w.wants(&events[i]) {
			b.add(events, i)
		}
	}
	if !h.send(w, b, upTo) {
		h.pauseAt(w, after)
		return
	}
	w.pos = max(w.pos, upTo)
	switch {
	case c.pos < w.syncedAt:
	case h.join(w, c.pos):
		h.endCatchUp(c)
	case !h.hasRoom(w.stream):
		h.pause(w)
	}
	h.answerProgress()
}

// compacted implements sink.
func (c *catchUp) compacted(floor kv.Revision) { c.hub.endCompacted(c.watch, floor) }
