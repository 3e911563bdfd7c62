package watch

import (
	"math/bits"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// nearRevisions is the lag below which a watch is in tier 0: one time slice of a replica.
	nearRevisions = cost.SliceSeeks
	// rangeBytesMax bounds the size of a catch-up's ranges. Each of its requests lists them all.
	rangeBytesMax = 64 << 10
	// gatherTime is how long a catch-up waits for more watches, for each running one of its class.
	gatherTime = wire.Instant(10 * time.Millisecond)
	// burstTime is how long it waits at least during a burst of new watches: see awaitBurst.
	burstTime = wire.Instant(100 * time.Millisecond)
	// stallTime is the time without progress after which a catch-up gives up its slot.
	stallTime = wire.Instant(time.Second)
	// A watch is quiet if another in its catch-up has received more than quietRatio times as much.
	quietRatio = 16
)

// catchUp reads the history once for a set of unsynced watches, from the lowest of their
// revisions, until each has joined its group or is paused.
type catchUp struct {
	reader
	class class
	// queued are its watches until it starts, and rangeBytes is the size of their ranges.
	queued     []*watch
	rangeBytes int
	// since is when it was queued or, once it runs, when it last made progress.
	since wire.Instant
	// notBefore is its earliest start.
	notBefore wire.Instant
	// bytes counts what it has read since the last call of split. The next is due at splitBytes.
	bytes, splitBytes int
	// narrowed is how many watches it had at the last call of narrow.
	narrowed int
}

// class is what the watches of a catch-up have in common. Their ranges may differ.
type class struct {
	shards shardSpan
	prevKV bool
	// tier grows by one with each fourfold lag. So a watch waits for at most four times as many
	// revisions as it lacks.
	tier int
}

// catchUps schedules the catch-ups of a hub.
type catchUps struct {
	// queue is in the order of arrival.
	queue, running []*catchUp
	// open has, for each class, the queued catch-up that takes more watches.
	open map[class]*catchUp
}

// enqueue adds an unsynced watch to a queued catch-up, and returns that.
func (h *Hub) enqueue(w *watch) *catchUp {
	all, lag := &h.catchUps, uint64(w.syncedAt-w.from())
	k := class{w.span(), w.req.PrevKV, (bits.Len64(lag/nearRevisions) + 1) / 2}
	if w.syncedAt == neverSynced {
		k.tier = leaderlessTier
	}
	c := all.open[k]
	if c == nil || len(c.queued) >= h.cfg.Bounds.PassWatchesMax || c.rangeBytes >= rangeBytesMax {
		c = &catchUp{class: k, since: h.now, splitBytes: h.cfg.Bounds.QueueBytesMax}
		all.open[k], all.queue = c, append(all.queue, c)
	}
	c.queued = append(c.queued, w)
	c.rangeBytes += len(w.req.Start) + len(w.req.End)
	return c
}

// awaitBurst delays the catch-up of a new watch if its stream has just begun another, or if it is
// long and one of its class is running. A stream creates its watches one by one. If catch-ups ran
// without a break, only a few watches would arrive to share the next.
func (h *Hub) awaitBurst(c *catchUp, of *stream) {
	isAlike := func(o *catchUp) bool { return o.class == c.class }
	if of.hasMany() && h.now < of.burstUntil ||
		c.class.tier > 0 && slices.ContainsFunc(h.catchUps.running, isAlike) {
		c.notBefore = c.since + burstTime
	}
	of.burstUntil = h.now + burstTime
}

// wakeAt returns the end of the next delay, or other if that is earlier. 0 means never.
func (all *catchUps) wakeAt(now, other wire.Instant) wire.Instant {
	at := other
	for _, c := range all.queue {
		if c.notBefore > now && (at == 0 || c.notBefore < at) {
			at = c.notBefore
		}
	}
	return at
}

// takeDue removes and returns the queued catch-ups that may start, and those without watches.
//
// Each tier has its own slots, so a short catch-up never waits for long ones, nor starves them.
// One that has stalled, as when its shard is down, holds no slot. A few more of its class may
// start, because a replica without a quorum still serves its history.
//
// A tenant without a slot in a tier gets one of as many spare ones, so no tenant holds up another.
func (all *catchUps) takeDue(now wire.Instant, slots int) (due []*catchUp) {
	inTier, inClass, hasStalled, stalled := map[int]int{}, map[class]int{}, map[class]bool{}, 0
	holders := map[slotHolder]bool{}
	takeSlot := func(c *catchUp) {
		holders[c.holder()] = true
		inTier[c.class.tier]++
		inClass[c.class]++
	}
	for _, c := range all.running {
		if now-c.since < stallTime {
			takeSlot(c)
		} else {
			hasStalled[c.class] = true
			stalled++
		}
	}
	all.queue = slices.DeleteFunc(all.queue, func(c *catchUp) bool {
		for len(c.queued) > 0 && c.queued[0].state == ended {
			c.queued = c.queued[1:]
		}
		if len(c.queued) > 0 {
			gathers := now < max(c.notBefore, c.since+gatherTime*wire.Instant(inClass[c.class]))
			taken := inTier[c.class.tier]
			isFull := taken >= 2*slots || taken >= slots && holders[c.holder()]
			if gathers || isFull || stalled >= slots && hasStalled[c.class] {
				return false
			}
			takeSlot(c)
		}
		if all.open[c.class] == c {
			delete(all.open, c.class)
		}
		due = append(due, c)
		return true
	})
	return due
}

// slotHolder is a tenant in a tier.
type slotHolder struct {
	tenant *tenant
	tier   int
}

// holder is for a catch-up that runs, or has queued watches.
func (c *catchUp) holder() slotHolder {
	if len(c.queued) > 0 {
		return slotHolder{c.queued[0].stream.tenant, c.class.tier}
	}
	return slotHolder{c.tenant, c.class.tier}
}

// startCatchUps starts the catch-ups that are due. It reports whether to call it again: one that
// turns out to have no watches leaves its slot to the next.
func (h *Hub) startCatchUps() (again bool) {
	if len(h.catchUps.queue) == 0 {
		return false
	}
	for _, c := range h.catchUps.takeDue(h.now, h.cfg.Bounds.CatchUpsMax) {
		for _, w := range c.queued {
			switch {
			case w.state == ended:
			case !h.hasRoom(w.stream):
				h.pause(w)
			case w.span() != c.class.shards: // the shard map has changed
				h.enqueue(w)
				again = true
			default:
				c.tenant = w.stream.tenant
				c.add(w)
				w.received, c.target = 0, max(c.target, w.target())
			}
		}
		if c.queued = nil; c.index.size > 0 {
			c.run(h)
		} else {
			again = true
		}
	}
	return again
}

// run sends the first requests.
func (c *catchUp) run(h *Hub) {
	h.catchUps.running = append(h.catchUps.running, c)
	h.load.CatchUps += uint64(c.index.size)
	c.pos, c.prevKV, c.since, c.sharesLimit = c.narrow(), c.class.prevKV, h.now, true
	if g := h.groups.byShards[c.class.shards]; g != nil {
		g.include(c.keys, c.prevKV) // so that the watches can join from its recent events
		c.target = max(c.target, g.pos)
	}
	c.start(h, c)
	c.joinIfDone()
}

// joinIfDone lets watches join their group that lack nothing, since no response may come.
func (c *catchUp) joinIfDone() {
	if c.pos >= c.target && !c.isLeaderless() {
		c.take(c.pos, nil)
	}
}

// narrow limits the next requests to the ranges of the watches. It returns the revision up to
// which none of them lacks events.
func (c *catchUp) narrow() kv.Revision {
	from, ranges := kv.RevisionMax, make([]kv.Range, 0, c.index.size)
	for _, w := range c.index.list() {
		from, ranges = min(from, w.from()), append(ranges, w.req.Range)
	}
	if c.keys, c.needed = c.index.hull(), kv.JoinRanges(ranges); len(c.needed) == 1 {
		c.needed = nil
	}
	c.narrowed = c.index.size
	return from
}

// take implements owner.
func (c *catchUp) take(after kv.Revision, events []kv.Event) {
	h := c.hub
	c.since = h.now
	bytes := 0
	for i := range events {
		if events[i].KV.ModRevision <= c.tenant.floor {
			events[i].DropPrev() // it is compacted, but a replica that lags may still have it
		}
		bytes += eventSize(&events[i])
	}
	c.bytes += bytes
	h.keepOverflow(c.dispatch(after, events), events, bytes, c.pos)
	for _, w := range c.index.list() {
		// All watches of a full stream pause at the same revision, so they resume together.
		if joined := c.pos >= w.syncedAt && h.join(w, c.pos); !joined && !h.hasRoom(w.stream) {
			h.pause(w)
		}
	}
	if c.bytes >= c.splitBytes {
		c.split()
	}
	if g := h.groups.byShards[c.class.shards]; g != nil && c.pos >= c.target {
		c.target = g.pos
	}
	if !c.closed && c.index.size < c.narrowed {
		if from := c.narrow(); from > c.pos {
			c.seek(from)
			c.joinIfDone()
		}
	}
}

// split moves the quiet watches to a catch-up of their own, so that they don't wait for the events
// of the others. Each split costs another pass over the history, so they get rarer.
func (c *catchUp) split() {
	h, watches, most := c.hub, c.index.list(), 0
	for _, w := range watches {
		most = max(most, w.received)
	}
	c.bytes = 0
	quiet := &catchUp{class: c.class, since: h.now, splitBytes: 4 * c.splitBytes}
	for _, w := range watches {
		if w.received*quietRatio < most {
			h.detach(w)
			quiet.queued = append(quiet.queued, w)
		}
		w.received = 0
	}
	if len(quiet.queued) > 0 {
		h.catchUps.queue, c.splitBytes = append(h.catchUps.queue, quiet), quiet.splitBytes
	}
}

// skipTo implements owner.
func (c *catchUp) skipTo(rev kv.Revision) {
	c.target = max(c.target, rev+1) // the watches join their group at the next response
	c.seek(max(rev, c.narrow()))
	c.joinIfDone()
}

// end implements owner.
func (c *catchUp) end() {
	all := &c.hub.catchUps
	all.running = slices.DeleteFunc(all.running, func(o *catchUp) bool { return o == c })
}
