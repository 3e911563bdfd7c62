package scenarios

import (
	"errors"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// eachMessage calls scene with 0, 1, 2, … until that reports that there were fewer
// messages. Before each call, all nodes run, and the preferred ones lead.
func (st *cluster) eachMessage(scene func(messages int) (enough bool)) {
	stride := suite.Size(5, 1)
	n := 0
	for ; scene(n); n += stride {
		for _, h := range st.nodes {
			if !h.Runs() {
				h.Start()
			}
		}
		st.restorePreferred()
	}
	if n < 10 {
		st.Failf("there were only %d messages", n)
	}
}

// step delivers messages one by one, and reports whether there were that many.
func (st *cluster) step(messages int) bool {
	st.Work()
	for range messages {
		if !st.Step() {
			return false
		}
	}
	return true
}

// When the first key of a shard is attached to a lease, the system shard notes the
// shard. If its leader dies meanwhile, the key is still deleted with the lease.
func TestFirstKeyOfLeaseWhoeverDies(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.eachMessage(func(n int) bool {
			id := kv.LeaseID(100 + n)
			since := st.grant(id, 60)
			st.node(3).ask(attaches(id, "z"))
			enough := st.step(n)
			if enough {
				st.node(1).Crash()
			}
			st.Wait(7 * time.Second)
			st.node(3).revoke(id)
			st.Wait(time.Second)
			st.noLeases(since)
			return enough
		})
		st.agree()
	})
}

// Whichever leader dies, and after whichever message, a lease is revoked completely:
// all its keys are deleted at one revision, and nothing remains of it.
func TestRevocationWhoeverDies(t *testing.T) {
	for _, victim := range []kv.NodeID{1, 2} { // they lead the system shard and 1, and 2
		t.Run(victim.String(), func(t *testing.T) {
			prove(t, twoShards, func(st *cluster) { revokeAmidCrashes(st, st.node(victim)) })
		})
	}
}

func revokeAmidCrashes(st *cluster, victim *node) {
	h := st.node(3)
	st.eachMessage(func(n int) bool {
		id := kv.LeaseID(100 + n)
		since := st.grant(id, 60)
		h.write(attaches(id, "a"))
		h.write(attaches(id, "b", "z"))
		o := h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: id}))
		enough := st.step(n)
		if enough {
			victim.Crash()
		}
		st.Wait(12 * time.Second)
		switch {
		case enough && h.knowsLease(id):
			h.revoke(id)
		case !enough && (o.reply == nil || o.reply.Err != nil):
			st.Failf("the revocation ends with %+v", o.reply)
		}
		st.noLeases(since)
		return enough
	})
	st.agree()
}

// knowsLease reports whether the node has a lease that is not being revoked. Otherwise
// the next leader continues the revocation by itself.
func (h *node) knowsLease(id kv.LeaseID) (known bool) {
	records := h.Replica(kv.SystemShard).LeaseRecords()
	h.st.must(records.Visit(func(found kv.LeaseID, r *keyspace.LeaseRecord) {
		known = known || found == id && !r.Revoking
	}))
	return known
}

// Puts that race with the revocation of their lease, in a shard that has no keys on it
// yet, are deleted with the others, or refused.
func TestPutsRaceRevocation(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.eachMessage(func(n int) bool {
			id := kv.LeaseID(100 + n)
			since := st.grant(id, 60)
			st.node(3).write(attaches(id, "a"))
			ops := []*op{st.node(3).ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: id}))}
			enough := st.step(n)
			for _, keys := range [][]string{{"y"}, {"b"}, {"c", "x"}} {
				ops = append(ops, st.node(2).ask(attaches(id, keys...)))
			}
			st.Wait(7 * time.Second)
			st.noLeases(since)
			for _, o := range ops {
				if o.reply == nil || o.reply.Err != nil &&
					!errors.Is(o.reply.Err, kv.ErrLeaseNotFound) {
					st.Failf("request %d ends with %+v", o.ID, o.reply)
				}
			}
			return enough
		})
		st.agree()
	}, mutant.EndUnclosed)
}

// No shard hears of a revocation before the system shard has committed it: the next leader would
// know nothing of it, and keep a lease alive that has lost keys.
func TestRevocationIsLoggedFirst(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.node(3)
		since := st.grant(7, 60)
		h.write(attaches(7, "z"))
		st.Hold = func(m *sim.Message) bool {
			if q := m.Request; q != nil && q.Lease != nil && q.Lease.Op == wire.LeaseClose {
				st.Failf("%v closes the lease", m.From)
			}
			return m.RaftOf(kv.SystemShard) != nil && len(m.Raft.Msg.GetEntries()) > 0
		}
		o := h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
		st.Wait(300 * time.Millisecond)
		st.Hold = nil
		st.must(st.await(o).Err)
		st.Wait(time.Second)
		st.noLeases(since)
		st.agree()
	})
}
