package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// In these scenarios two of five nodes have no replica of the system shard.

// newMap replaces the map by an equal one, and returns its version.
func (h *node) newMap() uint64 {
	next := *h.Map()
	next.System.Epoch++
	h.st.must(h.st.await(h.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})).Err)
	return next.Version()
}

// awaitMap waits until all running nodes have a version of the map.
func (st *cluster) awaitMap(version uint64, limit time.Duration) {
	st.Until("the map to reach all nodes", limit, func() bool {
		for _, h := range st.nodes {
			if h.Runs() && h.Map().Version() < version {
				return false
			}
		}
		return true
	})
}

func isAnnouncement(m *sim.Message) bool {
	return m.Request != nil && m.Request.Map != nil && m.Request.Map.Announce
}

// A new map reaches all nodes at once, for one announcement to each that needs it.
func TestNewMapIsAnnounced(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		st.Wait(2 * time.Second) // the nodes tell each other that they can change the map
		announcements := 0
		st.Drop = func(m *sim.Message) bool {
			if isAnnouncement(m) {
				announcements++
			}
			return false
		}
		for range 3 {
			st.awaitMap(st.leader(kv.SystemShard).newMap(), tick)
		}
		st.Wait(10 * time.Second)
		if announcements != 3*2 {
			st.Failf("3 maps were announced to 2 nodes by %d messages", announcements)
		}
	})
}

// A map is announced while the answer with the one before is on its way.
func TestMapIsAnnouncedDuringRequest(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		st.Wait(2 * time.Second)
		l := st.leader(kv.SystemShard)
		st.Hold = func(m *sim.Message) bool {
			return m.To != l.ID && m.Response != nil && m.Response.Map != nil
		}
		l.newMap()
		st.Settle()
		version := l.newMap()
		st.Settle()
		st.Hold = nil
		st.awaitMap(version, tick)
	})
}

// Without announcements, as from a leader of an earlier version, the map only comes later.
func TestMapComesWithoutAnnouncement(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		st.Wait(2 * time.Second)
		st.Drop = isAnnouncement
		st.awaitMap(st.leader(kv.SystemShard).newMap(), 3*time.Second+2*tick)
	})
}

// A leader that does not know yet that it is deposed does not pass its map off as the current one.
func TestDeposedLeaderDoesNotConfirmMap(t *testing.T) {
	for _, mode := range []replica.ReadMode{replica.ReadLease, replica.ReadQuorum} {
		prove(t, setting{nodes: 5, mode: mode}, func(st *cluster) {
			st.Wait(2 * time.Second)
			old := st.leader(kv.SystemShard)
			old.Pause()
			st.isolate(old)
			var next *node
			st.Until("another leader", 10*time.Second, func() bool {
				for _, h := range st.others(old) {
					if r := h.Replica(kv.SystemShard); r != nil && r.Leading() {
						next = h
					}
				}
				return next != nil
			})
			version := next.newMap()
			current := worker.Request{
				Map: &wire.MapRequest{Known: old.Map().Version(), Linearizable: true},
			}
			asked := old.ask(current)
			old.Resume()
			if r := st.await(asked); r.Err == nil {
				st.Failf("version %d is confirmed, and there is %d", r.Map.Version(), version)
			}
			st.Connect()
			for _, h := range st.nodes {
				if r := st.await(h.ask(current)); r.Err != nil || r.Map.Version() != version {
					st.Failf("%v gets %+v", h.ID, r)
				}
			}
		})
	}
}

// The only copy of the system shard that is left has missed a map. Its node gets that from the
// others, so that a recovery can go on with it.
func TestMapSpreadsWithoutLeader(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		st.Wait(2 * time.Second)
		l, h := st.leader(kv.SystemShard), st.node(3)
		st.isolate(h)
		version := l.newMap()
		st.Wait(tick)
		l.Kill()
		st.node(2).Kill()
		st.Heal()
		st.awaitMap(version, 20*time.Second)
	})
}
