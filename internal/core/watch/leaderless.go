package watch

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// neverSynced is the syncedAt of a leaderless watch: a serializable one whose oracle is silent.
// It stays in a catch-up until the oracle answers. That catch-up reads what the replicas have
// closed, and must not ask them to close the watch's position, which may be in the future.
const neverSynced = kv.RevisionMax

// leaderlessTier is the tier of such catch-ups, whose lag is unknown.
const leaderlessTier = -1

func (c *catchUp) isLeaderless() bool { return c.class.tier == leaderlessTier }

// startLeaderless starts the serializable watches that wait for a silent oracle.
func (h *Hub) startLeaderless() {
	// Those that have read all there is would keep the queued ones from starting.
	if slices.ContainsFunc(h.catchUps.queue, (*catchUp).isLeaderless) {
		isIdle := func(c *catchUp) bool { return c.index.size > 0 && h.now-c.since >= stallTime }
		for _, w := range h.stopLeaderless(isIdle) {
			h.enqueue(w)
		}
	}
	start := func(w *watch) bool {
		if w.state != unsynced || !w.req.Serializable || w.req.From == 0 {
			return w.state == ended
		}
		w.stream.tenant.leaderless = true
		h.start(w, neverSynced)
		return true
	}
	for _, t := range h.silentTenants() {
		for _, q := range t.asked {
			q.watches = slices.DeleteFunc(q.watches, start)
		}
		t.waiting.watches = slices.DeleteFunc(t.waiting.watches, start)
	}
}

// silentTenants returns those whose oracle is overdue, in order.
func (h *Hub) silentTenants() (silent []*tenant) {
	for _, t := range h.tenants.byID {
		if len(t.asked) > 0 && t.asked[0].call.Pending() &&
			h.now-t.asked[0].sentAt >= wire.Instant(h.cfg.Timers.Beyond(oracleSilence)) {
			silent = append(silent, t)
		}
	}
	slices.SortFunc(silent, func(a, b *tenant) int { return cmp.Compare(a.id, b.id) })
	return silent
}

// stopLeaderless empties the leaderless catch-ups that match, and returns their watches.
func (h *Hub) stopLeaderless(match func(*catchUp) bool) (watches []*watch) {
	for _, c := range slices.Concat(h.catchUps.running, h.catchUps.queue) {
		if c.isLeaderless() && match(c) {
			watches = append(append(watches, c.index.list()...), c.queued...)
			c.queued = nil
		}
	}
	for _, w := range watches {
		h.detach(w)
	}
	return watches
}
