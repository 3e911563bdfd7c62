package watch

import (
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// revisionSource requests the current revision from the oracle, with one request at a
// time for all that need it.
type revisionSource struct {
	// waiting are served by the next request, asked by the one in progress.
	waiting, asked revisionWaiters
	call           shardrpc.Call
	// checkGroups makes all groups advance to the revision of the next response. They
	// last did at checkedAt.
	checkGroups bool
	checkedAt   wire.Instant
	// floor is the compacted revision in the last response.
	floor kv.Revision
}

type revisionWaiters struct {
	watches    []*watch
	progresses []*progress
}

func (q *revisionWaiters) empty() bool { return len(q.watches)+len(q.progresses) == 0 }

// awaitRevision makes a watch wait for a revision that is current after this call.
func (h *Hub) awaitRevision(w *watch) {
	w.state = unsynced
	h.revisions.waiting.watches = append(h.revisions.waiting.watches, w)
}

// askOracle sends a request if the current revision is needed.
func (h *Hub) askOracle() {
	o := &h.revisions
	if o.call.Pending() || o.waiting.empty() && !o.checkGroups {
		return
	}
	o.asked, o.waiting = o.waiting, revisionWaiters{}
	o.call.Shard, o.call.Policy = h.rpc.Map().Oracle(), shardrpc.Policy{Timeout: oracleTimeout}
	o.call.Request, o.call.Done = wire.Request{Oracle: &wire.OracleRequest{}}, h.receiveOracle
	h.rpc.Do(h.now, &o.call)
}

// receiveOracle handles the response.
func (h *Hub) receiveOracle(now wire.Instant, resp *wire.Response) {
	o := &h.revisions
	if resp.Oracle == nil {
		o.call.Shard = h.rpc.Map().Oracle()
		h.rpc.Retry(now, &o.call)
		return
	}
	asked := o.asked
	o.asked = revisionWaiters{}
	o.floor = resp.Oracle.Compacted
	current := resp.Oracle.Base - 1
	if o.checkGroups {
		o.checkGroups, o.checkedAt = false, h.now
		for _, g := range h.groups.list {
			g.advanceTo(current)
		}
	}
	for _, w := range asked.watches {
		if w.state == unsynced {
			h.start(w, current)
		}
	}
	for _, p := range asked.progresses {
		h.startProgress(p, current)
	}
}

// start lets a new or paused watch read its events. current is a revision that was
// current after the watch was added or paused. start ends a watch that needs compacted
// events: a replica that lags may not know of the compaction.
func (h *Hub) start(w *watch, current kv.Revision) {
	w.syncedAt = current
	switch {
	case !w.begun && w.req.From == 0:
		w.pos = current
		h.reportBegun(w.stream.id, w.id, nil)
	case w.pos+1 < h.revisions.floor:
		h.endCompacted(w, h.revisions.floor)
		return
	}
	isNew := !w.begun
	w.begun = true
	switch {
	case w.pos >= current && h.join(w, current):
	case w.pos < current && isNew && h.hasRecent(w) && h.join(w, w.pos):
		w.reader.advanceTo(current)
	case isNew:
		h.catchUps.awaitBurst(h.enqueue(w))
	default:
		h.enqueue(w)
	}
}

// hasRecent reports whether a watch lacks only a few of its group's recent events. Under a write
// load, most new watches do.
func (h *Hub) hasRecent(w *watch) bool {
	g := h.groups.byShards[h.spanOf(w.req.Range)]
	// Events at the compacted revision have no previous values, but the group's may.
	return g != nil && g.includes(w.req.Range, w.req.PrevKV) &&
		w.pos >= max(g.floor, h.revisions.floor) && len(g.recentAfter(w.pos)) <= replayMax
}
