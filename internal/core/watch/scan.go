package watch

import (
	"math/bits"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// A scan is a catch-up for watches of different ranges. A replica walks the history of all keys to
// find the events of a few, and would do so once for each of the clients that have lost a node.
//
// Each watch begins without a scan. One with many events would hold up the others there, and one
// with hardly any is done sooner alone: the replica skips the history for it.

const (
	// sparseEvents is a sixteenth of the entries that a replica walks for one answer.
	sparseEvents = 64
	// Many events of one watch in a part of a scan are one in densePart of Bounds.SparseBytes. By
	// default that is the size of sparseEvents short ones.
	densePart = 8
	// A scan takes no more watches once their ranges have scanKeyBytesMax: each request has all.
	scanKeyBytesMax = 64 << 10
)

// density is what catch-ups have found out about a watch since it was last synced.
type density struct {
	// A sparse watch catches up in scans. A dense one has left a scan, and gets into no other.
	sparse, dense bool
	// denseParts counts the last parts of a scan in a row that had many events for it.
	denseParts int
}

func (c *catchUp) isScan() bool { return c.key.shards != "" }

// scanKey returns the key of a scan for a watch. The lags of its watches differ by a factor of four
// at most, which bounds how long one waits for history that it does not need.
func (h *Hub) scanKey(w *watch, far bool) catchUpKey {
	return catchUpKey{
		prevKV: w.req.PrevKV, far: far, shards: groupName(h.shardsOf(w.req.Range)),
		lag: bits.Len64(uint64(w.syncedAt-w.from())) / 2,
	}
}

// isSparse reports whether the parts so far had few events, and not because these were long.
func (c *catchUp) isSparse() bool {
	b := &c.hub.cfg.Bounds
	return c.parts >= b.SparseParts && c.events < c.parts*sparseEvents &&
		c.bytes < c.parts*b.SparseBytes>>c.portions.halvings
}

// shareIfSparse queues the watches of a sparse catch-up for a scan, if it has most of its way
// still to go, and many others catch up too.
func (c *catchUp) shareIfSparse() {
	h := c.hub
	if !c.isSparse() || c.until-c.pos <= c.pos-c.began || !h.catchUps.areMany() {
		return
	}
	c.each(func(w *watch) {
		if !w.density.dense {
			h.queueAs(w, density{sparse: true})
		}
	})
}

// areMany reports whether catch-ups wait for their turn, or did so when a running scan began.
func (all *catchUps) areMany() bool {
	return len(all.far)+len(all.near) > 0 || slices.ContainsFunc(all.running, (*catchUp).isScan)
}

// queueAs takes a watch from its catch-up, and queues it for one that fits its density.
func (h *Hub) queueAs(w *watch, d density) {
	h.detach(w)
	w.density = d
	h.queueCatchUp(w, nearRevisions)
}

// followsScan reports whether c is a scan, and another with its key has not caught up yet. While c
// waits for that, it gathers watches.
func (all *catchUps) followsScan(c *catchUp) bool {
	return c.isScan() && slices.ContainsFunc(all.running, func(other *catchUp) bool {
		return other.key == c.key && other.pos < other.until
	})
}

// queueFollowing queues the scans that no longer wait for another.
func (all *catchUps) queueFollowing() {
	all.following = slices.DeleteFunc(all.following, func(c *catchUp) bool {
		isDue := !all.followsScan(c)
		if isDue {
			all.queue(c)
		}
		return isDue
	})
}

// indexWatches makes a scan read only the ranges of its active watches.
func (c *catchUp) indexWatches() {
	var ranges []kv.Range
	c.index = index{}
	c.each(func(w *watch) {
		c.index.add(w)
		ranges = append(ranges, w.req.Range)
	})
	if c.keys, c.needed = c.index.hull(), kv.JoinRanges(ranges); len(c.needed) == 1 {
		c.needed = nil
	}
}

// distribute sends each event of a scan to the watches that match.
func (c *catchUp) distribute(after, upTo kv.Revision, events []kv.Event) {
	for i := range events {
		c.index.stab(events[i].KV.Key, func(w *watch) {
			if w.catchUp == c && w.wants(&events[i]) {
				w.batch.add(events, i)
			}
		})
	}
	h, bounds := c.hub, &c.hub.cfg.Bounds
	c.each(func(w *watch) {
		if w.density.denseParts++; w.batch.bytes <= bounds.SparseBytes/densePart {
			w.density.denseParts = 0
		}
		c.send(w, w.batch.take(), after, upTo)
	})
	c.each(func(w *watch) {
		switch {
		case w.density.denseParts > bounds.SparseParts:
			h.queueAs(w, density{dense: true})
		case !h.hasRoom(w.stream):
			h.pause(w) // all of the stream together, or each part of them would have its own scan
		}
	})
	if c.active > 0 && c.active < c.index.size {
		c.indexWatches()
	}
}
