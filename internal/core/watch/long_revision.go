package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// exceeds reports whether the events of a revision are more than the node can pass on. Previous
// versions take as much again, for the watches that get a copy without them.
func (b *Bounds) exceeds(bytes int, prevKV bool) bool {
	if prevKV {
		bytes *= 2
	}
	return b.RevisionBytesMax > 0 && bytes > b.RevisionBytesMax
}

func (r *reader) isOverfull() bool { return r.hub.cfg.Bounds.exceeds(r.pendingBytes(), r.prevKV) }

// awaitsTurn reports whether a reader has to wait for a tick before it reads more of a revision.
// Once the readers hold much together, only the one goes on that holds most.
func (r *reader) awaitsTurn() bool {
	const littleDivisor, muchDivisor = 32, 4
	b := &r.hub.cfg.Bounds
	if !b.exceeds(r.pendingBytes()*littleDivisor, r.prevKV) {
		return false
	}
	sum, most, first := 0, 0, r
	for _, o := range r.hub.readers() {
		bytes := o.pendingBytes()
		if sum += bytes; bytes > most {
			most, first = bytes, o
		}
	}
	return r != first && b.exceeds(sum*muchDivisor, false)
}

// relieve handles a reader that has no memory for the rest of a revision. A watch whose own events
// are too many ends as compacted, so that its client lists again. The others catch up without it.
func (r *reader) relieve(rev kv.Revision) {
	h := r.hub
	wanted := r.weigh(rev)
	if !r.isOverfull() {
		return
	}
	watches := r.index.list()
	c, isCatchUp := r.owner.(*catchUp)
	isAlone := isCatchUp && len(watches) == 1
	others := slices.DeleteFunc(slices.Clone(watches), func(w *watch) bool {
		if !isAlone && !h.cfg.Bounds.exceeds(wanted[w], w.req.PrevKV) {
			return false
		}
		end := kv.WatchResponse{ID: w.id, Compacted: max(rev, w.position()+1) + 1, TooLong: true}
		h.deliver(w.stream, Delivery{Response: end})
		h.drop(w)
		return true
	})
	for _, w := range others {
		h.detach(w)
		w.state, w.syncedAt = unsynced, max(w.syncedAt, rev)
	}
	if isCatchUp && len(others) == len(watches) {
		for half := range slices.Chunk(others, (len(others)+1)/2) { // they are too much together
			h.catchUps.queue = append(h.catchUps.queue,
				&catchUp{class: c.class, queued: half, since: h.now, splitBytes: c.splitBytes})
		}
		return
	}
	for _, w := range others {
		h.enqueue(w)
	}
}

// weigh returns the bytes that each watch wants of a revision. A catch-up, which no watch joins
// later, drops the pending events that none wants.
func (r *reader) weigh(rev kv.Revision) map[*watch]int {
	wanted := map[*watch]int{}
	_, isCatchUp := r.owner.(*catchUp)
	for _, c := range r.cursors {
		c.pending = slices.DeleteFunc(c.pending, func(e wire.ShardEvent) bool {
			drops, bare := isCatchUp, e.Event
			bare.DropPrev()
			r.index.stab(e.KV.Key, func(w *watch) {
				switch {
				case !w.wants(&bare):
					return
				case e.KV.ModRevision != rev:
				case w.req.PrevKV:
					wanted[w] += eventSize(&e.Event)
				default:
					wanted[w] += eventSize(&bare)
				}
				drops = false
			})
			return drops
		})
		c.bytes = sizeOf(c.pending)
	}
	return wanted
}
