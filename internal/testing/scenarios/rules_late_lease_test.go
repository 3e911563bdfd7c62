package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// The leader of the system shard is paused, with its clock, amid a revocation. Its successor ends
// the lease, and the ID is granted again. The old leader must not delete the new lease's keys.
func TestDeposedRevocationSparesNextLease(t *testing.T) {
	suite.SkipIfQuick(t)
	for name, mode := range map[string]replica.ReadMode{
		"quorum": replica.ReadQuorum, "lease": replica.ReadLease,
	} {
		t.Run(name, func(t *testing.T) {
			prove(t, setting{splitAt: []string{"m"}, mode: mode}, func(st *cluster) {
				old, h := st.node(1), st.node(3)
				st.grant(7, 600)
				h.write(attaches(7, "n"))
				closed := st.holdAnswerToClose(old)
				h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
				st.Until("the lease to be closed", time.Second, closed)
				old.Pause()
				old.StopClock(time.Minute)
				st.Wait(50 * time.Second)
				h.expect("n", "")
				st.grant(7, 600)
				h.write(attaches(7, "other"))
				st.Wait(10 * time.Second)
				// The old leader hears of its successor a little late.
				st.Hold = func(m *sim.Message) bool {
					return m.To == old.ID && m.RaftOf(kv.SystemShard) != nil
				}
				old.Resume()
				st.Wait(tick)
				st.Heal()
				st.Wait(3 * time.Second)
				if left := h.secondsLeft(7); left < 500 {
					st.Failf("the new lease has %d seconds left", left)
				}
				h.expect("other", "v")
			})
		})
	}
}

// The same without a pause, and with true clocks: the old leader hears late of its handover.
func TestRevocationAfterHandoverSparesNextLease(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		old, h := st.node(1), st.node(3)
		st.grant(7, 600)
		h.write(attaches(7, "n"))
		closed := st.holdAnswerToClose(old)
		old.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
		st.Until("the lease to be closed", time.Second, closed)
		members := old.Replica(kv.SystemShard).Members()
		st.must(members.RequestTransfer(h.ID, old.Now()+wire.Instant(2*time.Second)))
		answer := st.Hold
		st.Hold = func(m *sim.Message) bool {
			return answer(m) ||
				members.TransferInProgress() && m.To == old.ID && m.RaftOf(kv.SystemShard) != nil
		}
		st.Until("the successor", time.Second, func() bool {
			return st.leaderOf(kv.SystemShard) == h
		})
		st.Until("the end of the lease", time.Second, func() bool { return h.secondsLeft(7) < 0 })
		st.grant(7, 600)
		h.write(attaches(7, "other"))
		st.Hold = func(m *sim.Message) bool {
			return m.To == old.ID && m.RaftOf(kv.SystemShard) != nil
		}
		st.Wait(tick)
		st.Heal()
		st.Wait(3 * time.Second)
		h.expect("other", "v")
	})
}

// holdAnswerToClose holds the answer to a node's LeaseClose. closed reports whether it is sent.
func (st *cluster) holdAnswerToClose(h *node) (closed func() bool) {
	id, held := uint64(0), false
	st.Hold = func(m *sim.Message) bool {
		q := m.Request
		if m.From == h.ID && q != nil && q.Lease != nil && q.Lease.Op == wire.LeaseClose {
			id = q.ID
		}
		is := id != 0 && m.To == h.ID && m.Response != nil && m.Response.ID == id
		held = held || is
		return is
	}
	return func() bool { return held }
}
