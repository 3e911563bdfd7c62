package scenarios

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// fillLeader fills the disk of a leader, and waits until its node leads nothing.
func (st *cluster) fillLeader(room health.Room) *node {
	full := st.leader(1)
	full.SetRoom(room)
	st.Wait(6 * time.Second)
	st.expectNamed(full, health.DiskFull)
	return full
}

// hasStored reports whether the node has applied a revision to its replica of shard 1.
func (h *node) hasStored(rev kv.Revision) bool { return h.Replica(1).Status().Revision >= rev }

// A full node stores nothing, serves its clients through the others, and catches up by itself,
// also with a shard that has become idle.
func TestFullNodeServesAndCatchesUp(t *testing.T) {
	prove(t, setting{health: true}, func(st *cluster) {
		full := st.fillLeader(health.RoomReserve)
		w := full.watch(kv.Range{}, 0)
		rev := full.put("a", "1")
		full.expect("a", "1")
		st.Until("the event", 3*time.Second, func() bool { return len(w.events) > 0 })
		alarm := kv.Alarm{Node: full.ID, Kind: kv.AlarmCorrupt}
		st.others(full)[0].alarms(wire.AlarmRaise, alarm)
		st.Until("the alarm", 3*time.Second, func() bool {
			return slices.Contains(full.Worker().SystemState().Alarms, alarm)
		})
		for range 20 {
			st.Wait(time.Second)
			if full.hasStored(rev) || len(full.comparisons().Lagging) > 0 {
				st.Failf("%v has stored a put, or counts as lagging", full.ID)
			}
		}
		full.SetRoom(health.RoomAmple)
		st.Until("the put on the node", 5*time.Second, func() bool { return full.hasStored(rev) })
	})
}

func TestFullNodeSpendsItsReserveOnCompactions(t *testing.T) {
	for _, room := range []health.Room{health.RoomReserve, health.RoomSpent} {
		prove(t, setting{health: true}, func(st *cluster) {
			full := st.fillLeader(room)
			full.put("a", "1")
			rev := full.del("a")
			full.compact(rev)
			if st.Wait(5 * time.Second); full.hasStored(rev) != (room == health.RoomReserve) {
				st.Failf("with room %d, it is at %+v", room, full.Replica(1).Status())
			}
		})
	}
}

func TestFullNodeReturnsForTheQuorum(t *testing.T) {
	for _, fail := range []func(*node){
		(*node).Kill, func(h *node) { h.SetRoom(health.RoomSpent) },
	} {
		prove(t, setting{health: true}, func(st *cluster) {
			full := st.fillLeader(health.RoomSpent)
			full.put("a", "1")
			fail(st.leader(1))
			st.Wait(10 * time.Second)
			full.compact(full.del("a"))
		})
	}
}

// A lease outlasts a log that waits for space, since nobody can renew it meanwhile. It ends on time
// where the reserve keeps the log going.
func TestLeaseOutlastsBlockedLog(t *testing.T) {
	for _, room := range []health.Room{health.RoomNone, health.RoomReserve} {
		prove(t, setting{nodes: 1, replicas: 1, health: true}, func(st *cluster) {
			l, isBlocked := st.leader(kv.SystemShard), room == health.RoomNone
			_, err := l.lease(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 5})
			st.must(err)
			l.SetRoom(room)
			l.StallDisk(isBlocked)
			st.Wait(15 * time.Second)
			l.SetRoom(health.RoomAmple)
			l.StallDisk(false)
			if st.Wait(2 * time.Second); l.hasLease(7) != isBlocked {
				st.Failf("with room %d, the lease is kept: %v", room, !isBlocked)
			}
			st.Until("the end of the lease", 10*time.Second, func() bool { return !l.hasLease(7) })
		})
	}
}

func (h *node) setQuota(bytes int64) {
	next := *h.Map()
	next.System.Epoch++
	next.Tenants = slices.Clone(next.Tenants)
	next.Tenants[0].Tenant = new(*next.Tenants[0].Tenant)
	next.Tenants[0].Tenant.QuotaBytes = bytes
	h.st.must(h.st.await(h.ask(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}})).Err)
}

// A busy node sweeps slowly, but not while a put waits for the room that this makes.
func TestPutAtQuotaHurriesTheSweep(t *testing.T) {
	prove(t, setting{nodes: 1, replicas: 1}, func(st *cluster) {
		l := st.addTenant()
		var pairs []string
		for i := range 128 {
			pairs = append(pairs, strconv.Itoa(i), "v")
		}
		for range 40 {
			l.inTenant(puts(pairs...))
		}
		r := l.Replica(kv.FirstTenant)
		l.setQuota(r.TenantState().Bytes)
		keepBusy := func() {
			for range 20 {
				l.askTenant(gets("a"))
			}
			st.Wait(25 * time.Millisecond)
		}
		for range 4 {
			keepBusy()
		}
		l.inTenant(compacts(r.Applied().Revision))
		put := l.askTenant(puts("a", "1"))
		for range 24 {
			keepBusy()
		}
		if put.reply == nil {
			st.Failf("the put waits for a sweep that has deleted %d", r.Load().SweptVersions)
		}
		st.must(st.await(put).Err)
	})
}

func TestHigherQuotaDisarmsTenant(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.addTenant()
		alarm := kv.Alarm{Node: l.ID, Kind: kv.AlarmNoSpace}
		l.inTenant(worker.Request{Alarm: &wire.Alarm{Op: wire.AlarmRaise, Alarm: alarm}})
		r := l.Replica(kv.FirstTenant)
		st.Until("an idle shard", time.Minute, r.Idling().On)
		l.setQuota(2 * kv.TenantQuotaDefault)
		st.Until("no alarm", time.Second, func() bool { return !r.Alarms().IsFull() })
		l.inTenant(puts("a", "1"))
	})
}
