package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// catchUps are the watches that are behind their group.
type catchUps struct {
	// far and near are the watches that wait for their turn, by how far they are behind. Those
	// in another state by then are skipped.
	far, near []*watch
	running   []*catchUp
}

const (
	// nearRevisions is how far a watch is behind at most if it is near.
	nearRevisions = 10_000
	// One in nearShare of the running catch-ups is left to those that are near: they end soon,
	// and most new watches are among them.
	nearShare = 4
)

func (c *catchUps) list() []*catchUp { return slices.Clone(c.running) }

// catchUp reads the events that one watch lacks, until it can join its group.
type catchUp struct {
	reader
	watch *watch
	far   bool
}

// queueCatchUp queues a watch that has to catch up.
func (h *Hub) queueCatchUp(w *watch) {
	w.state = queued
	if c := &h.catchUps; w.isFar() {
		c.far = append(c.far, w)
	} else {
		c.near = append(c.near, w)
	}
}

func (w *watch) isFar() bool { return w.syncedAt-w.pos > nearRevisions }

// startCatchUps starts the queued catch-ups, as many as may run at the same time.
func (h *Hub) startCatchUps() {
	c, most := &h.catchUps, h.cfg.Bounds.CatchUpsMax
	for len(c.running) < most {
		queue := &c.near
		if len(c.far) > 0 && c.farRunning() < most-most/nearShare {
			queue = &c.far
		}
		if len(*queue) == 0 {
			return
		}
		w := (*queue)[0]
		(*queue)[0] = nil
		*queue = (*queue)[1:]
		switch {
		case w.state != queued:
		case !h.hasRoom(w.stream):
			h.pause(w)
		default:
			h.startCatchUp(w)
		}
	}
}

func (c *catchUps) farRunning() (n int) {
	for _, running := range c.running {
		if running.far {
			n++
		}
	}
	return n
}

func (h *Hub) startCatchUp(w *watch) {
	c := &catchUp{
		reader: h.newReader(h.shardsOf(w.req.Range), min(w.pos, w.syncedAt), w.req.Range),
		watch:  w, far: w.isFar(),
	}
	c.prevKV, c.target = w.req.PrevKV, w.syncedAt
	for _, p := range w.stream.progress {
		c.target = max(c.target, p.at)
	}
	w.state, w.catchUp = catchingUp, c
	h.catchUps.running = append(h.catchUps.running, c)
	h.load.CatchUps++
	if g := h.groupOf(w); g != nil && !g.includes(w) {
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

// compacted implements sink. A watch from a future revision is read from the present on, and may
// need nothing that is compacted. It then begins again.
func (c *catchUp) compacted(floor kv.Revision) {
	h, w := c.hub, c.watch
	if w.position()+1 < floor {
		h.endCompacted(w, floor)
		return
	}
	h.detach(w)
	h.awaitRevision(w)
}
