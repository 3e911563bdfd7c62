package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// catchUps read the events of the watches that are behind their group.
type catchUps struct {
	// far and near wait for their turn, by how far they are behind. open has those of them that
	// take more watches.
	far, near []*catchUp
	open      map[catchUpKey]*catchUp
	running   []*catchUp
	// silent are the shards that running catch-ups wait for in vain. The others that need one of
	// them are held back.
	silent []kv.ShardID
	held   []*catchUp
	// following are the scans that wait for the end of another.
	following []*catchUp
}

const (
	// nearRevisions is how far a watch is behind at most if it is near.
	nearRevisions = 10_000
	// One in nearShare of the running catch-ups is left to those that are near: they end soon,
	// and most new watches are among them.
	nearShare = 4
	// sharersMax is the maximum number of watches of one catch-up.
	sharersMax = 512
	// periodDivisor shortens the period of the watches that leave a catch-up because it is behind.
	periodDivisor = 64
)

func (all *catchUps) list() []*catchUp { return slices.Clone(all.running) }

// catchUp reads the events that some watches lack, until they can join their group.
type catchUp struct {
	reader
	key catchUpKey
	// watches include those that have left. active counts the others, from the start on.
	watches []*watch
	active  int
	// It began to read after began, and has caught up once it is at until.
	began, until kv.Revision
	// It has taken so many parts so far, with so many events and bytes.
	parts, events, bytes int
	// keyBytes is the size of the ranges of a scan's watches, and index finds the active ones.
	keyBytes int
	index    index
	// stalled tells that it waits for a silent shard.
	stalled bool
}

// catchUpKey is what the watches of a catch-up have in common. Clients that have lost a node
// come back at once, and many of them watch the same range from about the same revision.
type catchUpKey struct {
	start, end  string
	prevKV, far bool
	// The watches begin in the same period of so many revisions: nearRevisions, or fewer for
	// those that have waited too long for events that only others lack.
	period, revisions kv.Revision
	// In place of a range and a period, the watches of a scan have their shards in common, and the
	// magnitude of their lag.
	shards string
	lag    int
}

// queueCatchUp queues a watch that has to catch up, with others of the same period.
func (h *Hub) queueCatchUp(w *watch, revisions kv.Revision) {
	w.state = queued
	all, key := &h.catchUps, catchUpKey{
		start: string(w.req.Start), end: string(w.req.End), prevKV: w.req.PrevKV,
		far:    w.syncedAt-w.pos > nearRevisions,
		period: w.from() / revisions, revisions: revisions,
	}
	if w.density.sparse {
		key = h.scanKey(w, key.far)
	}
	c := all.open[key]
	if c == nil {
		c = &catchUp{key: key}
		all.open[key] = c
		all.queue(c)
	}
	if c.watches = append(c.watches, w); w.density.sparse {
		c.keyBytes += len(w.req.Start) + len(w.req.End)
	}
	if len(c.watches) == sharersMax || c.keyBytes >= scanKeyBytesMax {
		delete(all.open, key)
	}
}

func (all *catchUps) queue(c *catchUp) {
	if c.key.far {
		all.far = append(all.far, c)
	} else {
		all.near = append(all.near, c)
	}
}

// startCatchUps starts the queued catch-ups, as many as may run at the same time.
func (h *Hub) startCatchUps() {
	all, most := &h.catchUps, h.cfg.Bounds.CatchUpsMax
	all.queueFollowing()
	for len(all.far)+len(all.near) > 0 && len(all.running) < most*stalledFactor {
		working, far := all.working()
		farMax := most - most/nearShare
		if working-max(far-farMax, 0) >= most { // there are more once a silent shard is back
			return
		}
		queue := &all.near
		if len(all.far) > 0 && far < farMax {
			queue = &all.far
		}
		if len(*queue) == 0 {
			return
		}
		c := (*queue)[0]
		(*queue)[0] = nil
		*queue = (*queue)[1:]
		// A few may wait: a copy of a shard without a majority still tells its history.
		if stalled := len(all.running) - working; stalled >= most && h.needsSilentShard(c) {
			all.held = append(all.held, c)
			continue
		}
		if all.followsScan(c) {
			all.following = append(all.following, c)
			continue
		}
		all.seal(c)
		h.startCatchUp(c)
	}
}

// seal makes a catch-up take no more watches.
func (all *catchUps) seal(c *catchUp) {
	if all.open[c.key] == c {
		delete(all.open, c.key)
	}
}

// working counts the running catch-ups that are not stalled, and those of them that are far.
func (all *catchUps) working() (n, far int) {
	for _, c := range all.running {
		if c.stalled {
			continue
		}
		if n++; c.key.far {
			far++
		}
	}
	return n, far
}

// startCatchUp starts a catch-up, unless all its watches have ended or have no room.
func (h *Hub) startCatchUp(c *catchUp) {
	from, target := kv.RevisionMax, kv.Revision(0)
	for _, w := range c.watches {
		switch {
		case w.state != queued:
		case !h.hasRoom(w.stream):
			h.pause(w)
		case c.isScan() && c.key != h.scanKey(w, c.key.far): // the map has changed
			h.queueCatchUp(w, nearRevisions)
		default:
			w.state, w.catchUp = catchingUp, c
			c.active++
			from, target = min(from, w.from()), max(target, w.target())
		}
	}
	if c.active == 0 {
		return
	}
	c.watches = slices.DeleteFunc(c.watches, func(w *watch) bool { return w.catchUp != c })
	w := c.watches[0]
	c.reader = h.newReader(h.shardsOf(w.req.Range), from, w.req.Range)
	c.prevKV, c.target, c.began, c.until = w.req.PrevKV, target, from, target
	if c.isScan() {
		c.indexWatches()
	}
	h.catchUps.running = append(h.catchUps.running, c)
	h.load.CatchUps += uint64(c.active)
	if g := h.groupOf(w); g != nil && !g.includes(w) {
		g.include(w) // so that its recent events include the watch's
	}
	c.portions.divide(c.cursors)
	c.start(c)
}

// from returns the revision after which a catch-up reads for a watch. The watch itself may begin
// at one that does not exist yet.
func (w *watch) from() kv.Revision { return min(w.pos, w.syncedAt) }

// target returns the revision that a watch has to catch up to.
func (w *watch) target() kv.Revision {
	target := w.syncedAt
	for _, p := range w.stream.progress {
		target = max(target, p.at)
	}
	return target
}

// each calls f with every watch that has not left.
func (c *catchUp) each(f func(*watch)) {
	for _, w := range c.watches {
		if w.catchUp == c {
			f(w)
		}
	}
}

// endCatchUp stops reading for a watch. A catch-up ends with its last watch.
func (h *Hub) endCatchUp(w *watch) {
	c := w.catchUp
	w.catchUp = nil
	if c.active--; c.active > 0 {
		return
	}
	c.close()
	running := &h.catchUps.running
	*running = slices.DeleteFunc(*running, func(o *catchUp) bool { return o == c })
}

// take implements sink.
func (c *catchUp) take(after, upTo kv.Revision, events []kv.Event) {
	for i := range events {
		if events[i].KV.ModRevision <= c.hub.revisions.floor {
			events[i].Prev = nil // a replica that lags may still have it
		}
		c.bytes += eventSize(&events[i])
	}
	if c.parts, c.events = c.parts+1, c.events+len(events); c.isScan() {
		c.distribute(after, upTo, events)
	} else {
		c.each(func(w *watch) { c.offer(w, after, upTo, events) })
		c.shareIfSparse()
	}
	c.hub.answerProgress()
}

// offer sends a watch its part of the events, unless it is far ahead of them.
func (c *catchUp) offer(w *watch, after, upTo kv.Revision, events []kv.Event) {
	h := c.hub
	if w.from() > upTo && c.bytes > h.cfg.Bounds.QueueBytesMax {
		h.detach(w)
		h.queueCatchUp(w, max(c.key.revisions/periodDivisor, 1))
		return
	}
	var b batch
	room := h.hasRoom(w.stream) // without it, one event is enough to pause the watch
	for i := 0; i < len(events) && (room || len(b.events) == 0); i++ {
		if w.wants(&events[i]) {
			b.add(events, i)
		}
	}
	c.send(w, b, after, upTo)
}

// send gives a watch its events, and lets it join its group if it can.
func (c *catchUp) send(w *watch, b batch, after, upTo kv.Revision) {
	h := c.hub
	if !h.send(w, b, upTo) {
		h.pauseAt(w, after)
		return
	}
	w.pos = max(w.pos, upTo)
	switch {
	case c.pos < w.syncedAt:
	case h.join(w, c.pos):
		h.endCatchUp(w)
	case !h.hasRoom(w.stream):
		h.pause(w)
	}
}

// compacted implements sink. A watch from a future revision is read from the present on, and
// others begin after the first one. So a watch may need nothing that is compacted.
func (c *catchUp) compacted(floor kv.Revision) {
	c.each(func(w *watch) {
		if w.position()+1 < floor {
			c.hub.endCompacted(w, floor)
		} else {
			c.hub.restart(w)
		}
	})
}

// restart takes a watch from its catch-up, and lets it begin again where it is.
func (h *Hub) restart(w *watch) {
	h.detach(w)
	h.awaitRevision(w)
}
