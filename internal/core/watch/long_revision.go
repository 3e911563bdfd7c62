package watch

import "github.com/miruvor/miruvor/internal/kv"

// isOverfull reports whether a reader holds more than the node can pass on. Previous versions take
// as much again, for the watches that get a copy without them.
func (r *reader) isOverfull() bool {
	most := r.hub.cfg.Bounds.RevisionBytesMax
	if r.prevKV {
		most /= 2
	}
	return most > 0 && r.pendingBytes() > most
}

// giveUp closes a reader that has no memory for the rest of a revision. The watches with most of
// its events end as compacted, so that their clients list again. The others catch up by themselves.
func (r *reader) giveUp(rev kv.Revision) {
	events, most := map[*watch]int{}, 0
	for _, c := range r.cursors {
		for i := range c.pending {
			r.index.stab(c.pending[i].KV.Key, func(w *watch) {
				events[w]++
				most = max(most, events[w])
			})
		}
	}
	for _, w := range r.index.list() {
		if events[w] > most/2 {
			r.hub.endCompacted(w, max(rev, w.position())+1)
			continue
		}
		r.hub.detach(w)
		w.state, w.syncedAt = unsynced, max(w.syncedAt, rev)
		r.hub.enqueue(w)
	}
}
