package watch

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/shardrpc"
	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// tenants are those that have had a stream, the default one included.
type tenants struct {
	byID map[kv.ShardID]*tenant
	// due may have to ask for their revision.
	due []*tenant
}

func (all *tenants) needs(t *tenant) {
	if !t.due {
		t.due, all.due = true, append(all.due, t)
	}
}

// tenant requests a tenant's current revision from its oracle, in batches for all that need it.
type tenant struct {
	id kv.ShardID
	// shards is its view of the shard map.
	shards *placement.Map
	groups []*group
	due    bool
	// waiting are served by the next request. asked are the requests in flight, oldest first.
	waiting revisionWaiters
	asked   []*revisionRequest
	askedAt wire.Instant
	// leaderless is set if watches have stopped waiting for them.
	leaderless bool
	// checkGroups makes all groups advance to the revision of the next response. They
	// last did at checkedAt.
	checkGroups bool
	checkedAt   wire.Instant
	// floor is the compacted revision in the last response.
	floor kv.Revision
}

// revisionRequest is a request to the oracle.
type revisionRequest struct {
	revisionWaiters
	call   shardrpc.Call
	sentAt wire.Instant
	// current and floor are the highest in the responses since it was sent. The oracle may get
	// requests out of order, and progress must not go back.
	current, floor kv.Revision
}

// askedMax bounds a tenant's requests in flight. An answer takes two round trips at most.
const askedMax = 3 * timing.PipelineDepth

type revisionWaiters struct {
	watches    []*watch
	progresses []*progress
	// patient counts the watches that are part of a burst: see awaitRevision.
	patient int
}

func (q *revisionWaiters) empty() bool { return len(q.watches)+len(q.progresses) == 0 }

func (q *revisionWaiters) isPatient() bool {
	return q.patient > 0 && q.patient >= len(q.watches)+len(q.progresses)
}

// tenant returns the state of a tenant, which it creates if there is none.
func (h *Hub) tenant(id kv.ShardID) *tenant {
	t := h.tenants.byID[id]
	if t == nil {
		t = &tenant{id: id, shards: h.rpc.Map().Of(id)}
		h.tenants.byID[id] = t
	}
	return t
}

// awaitRevision makes a watch wait for a revision that is current after this call.
//
// Clients resume the watches of a stream one by one, and each would cost a round of heartbeats. So
// these are patient: they wait for gatherTime after the last request.
func (h *Hub) awaitRevision(w *watch) {
	w.state = unsynced
	t := w.stream.tenant
	t.waiting.watches = append(t.waiting.watches, w)
	if !w.begun && w.req.From != 0 && w.stream.hasMany() {
		t.waiting.patient++
	}
	h.tenants.needs(t)
}

// askOracles sends a request for each tenant whose current revision is needed.
func (h *Hub) askOracles() {
	gap, pipelines := h.cfg.Timers.PipelineGap()
	h.tenants.due = slices.DeleteFunc(h.tenants.due, func(o *tenant) bool {
		switch {
		case o.waiting.empty() && !o.checkGroups:
		case o.waiting.isPatient() && h.now < o.askedAt+gatherTime:
			h.effects.WakeAt = wire.Earlier(h.effects.WakeAt, o.askedAt+gatherTime)
			return false
		case len(o.asked) == 0:
			h.askOracle(o)
		case o.waiting.empty(), !pipelines, len(o.asked) >= askedMax: // due again after a response
		default:
			if next := o.askedAt + wire.Instant(gap); h.now < next {
				h.effects.WakeAt = wire.Earlier(h.effects.WakeAt, next)
				return false
			}
			h.askOracle(o)
		}
		o.due = false
		return true
	})
}

func (h *Hub) askOracle(o *tenant) {
	q := &revisionRequest{revisionWaiters: o.waiting, sentAt: h.now}
	q.call = shardrpc.Call{
		Shard: o.shards.Oracle(), Policy: shardrpc.Policy{Timeout: oracleTimeout},
		Request: wire.Request{Oracle: &wire.OracleRequest{}},
		Done:    func(now wire.Instant, resp *wire.Response) { h.receiveOracle(now, o, q, resp) },
	}
	o.waiting, o.asked, o.askedAt = revisionWaiters{}, append(o.asked, q), h.now
	h.rpc.Do(h.now, &q.call)
}

// receiveOracle handles a response. It answers the earlier requests too.
func (h *Hub) receiveOracle(now wire.Instant, o *tenant, q *revisionRequest, resp *wire.Response) {
	if resp.Oracle == nil {
		if q.call.Shard = o.shards.Oracle(); !h.rpc.Map().HasRemoved(o.id) {
			h.rpc.Retry(now, &q.call)
		}
		return
	}
	h.tenants.needs(o)
	for _, a := range o.asked {
		a.current, a.floor = max(a.current, resp.Oracle.Base-1), max(a.floor, resp.Oracle.Compacted)
	}
	o.floor = q.floor
	answered := slices.Index(o.asked, q) + 1
	for _, a := range o.asked[:answered] {
		h.rpc.Cancel(&a.call)
		h.serveWaiters(o, a.revisionWaiters, q.current)
	}
	o.asked = slices.Delete(o.asked, 0, answered)
}

// serveWaiters passes the current revision on.
func (h *Hub) serveWaiters(o *tenant, asked revisionWaiters, current kv.Revision) {
	if o.checkGroups {
		o.checkGroups, o.checkedAt = false, h.now
		for _, g := range o.groups {
			g.advanceTo(current)
		}
	}
	if o.leaderless {
		isOwn := func(c *catchUp) bool { return c.holder().tenant == o }
		o.leaderless, asked.watches = false, append(asked.watches, h.stopLeaderless(isOwn)...)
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
// current after the watch was added or paused, unless it is AfterKnown, or is or was leaderless.
// start ends a watch that needs compacted events: a replica that lags may not know of the
// compaction.
func (h *Hub) start(w *watch, current kv.Revision) {
	w.syncedAt = current
	switch gap := w.stream.tenant.shards.System.Gap; {
	case !w.begun && w.req.From == 0:
		w.pos = current
		h.reportBegun(w.stream.id, w.id, nil)
	case w.pos+1 < w.stream.tenant.floor:
		h.endCompacted(w, w.stream.tenant.floor)
		return
	case !w.begun && gap.Hides(w.req.From, current): // only this makes etcd's clients list again
		h.endCompacted(w, gap.Until)
		return
	}
	isNew := !w.begun
	w.begun = true
	switch {
	case current == neverSynced:
		h.enqueue(w)
	case w.pos >= current && h.join(w, current):
	case w.pos < current && isNew && h.hasRecent(w) && h.join(w, w.pos):
		w.reader.advanceTo(current)
	case isNew:
		h.awaitBurst(h.enqueue(w), w.stream)
	default:
		h.enqueue(w)
	}
}

// hasRecent reports whether a watch lacks only a few of its group's recent events. Under a write
// load, most new watches do.
func (h *Hub) hasRecent(w *watch) bool {
	g := h.groups.byShards[w.span()]
	// Events at the compacted revision have no previous values, but the group's may.
	return g != nil && g.includes(w.req.Range, w.req.PrevKV) &&
		w.pos >= max(g.floor, w.stream.tenant.floor) && len(g.recentAfter(w.pos)) <= replayMax
}
