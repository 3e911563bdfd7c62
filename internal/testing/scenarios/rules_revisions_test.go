package scenarios

import (
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// The oracle moves to its preferred node without a gap between the revisions.
func TestOracleMovesWithoutGap(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		first, h := st.node(1), st.node(2)
		first.Crash()
		st.Until("another leader", 10*time.Second, func() bool {
			return st.leaderOf(kv.SystemShard) != nil && st.leaderOf(1) != nil
		})
		before := h.put("a", "1")
		first.Start()
		st.awaitPreferred()
		if after := h.put("b", "1"); after != before+1 {
			st.Failf("%v follows %v", after, before)
		}
		st.agree()
	})
}

// If the oracle has stopped for a transfer that fails, it continues, also without a
// gap.
func TestOracleResumesWithoutGap(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		l, h := st.leader(kv.SystemShard), st.node(2)
		before := h.put("a", "1")
		st.Drop = isTransfer(kv.SystemShard)
		st.beginTransfer(kv.SystemShard, h)
		st.Wait(4 * time.Second)
		if after := h.put("b", "1"); after != before+1 {
			st.Failf("%v follows %v", after, before)
		}
		if st.leader(kv.SystemShard) != l {
			st.Failf("the leadership was transferred")
		}
		st.agree()
	})
}

// The oracle continues as soon as Raft has given up a transfer to the preferred node.
func TestOracleResumesSoon(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		first := st.node(1)
		first.Crash()
		st.Until("another leader", 10*time.Second, func() bool {
			return st.leaderOf(kv.SystemShard) != nil && st.leaderOf(1) != nil
		})
		l := st.leaderOf(kv.SystemShard)
		st.Drop = isTransfer(kv.SystemShard)
		first.Start()
		members := l.Replica(kv.SystemShard).Members()
		st.Until("a transfer", 10*time.Second, members.TransferInProgress)
		begun := l.Now()
		l.put("a", "1")
		if took := time.Duration(l.Now() - begun); took > time.Second {
			st.Failf("a put has waited for %v", took)
		}
	})
}

// isTransfer selects the messages by which a leader transfers its leadership of a
// shard.
func isTransfer(shard kv.ShardID) func(*sim.Message) bool {
	return func(m *sim.Message) bool {
		r := m.RaftOf(shard)
		return r != nil && r.Msg.GetType() == raftpb.MsgTimeoutNow
	}
}

// A proposal that raft drops uses no revision, and later requests are evaluated without
// it.
func TestDroppedProposalUsesNoRevision(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		r := l.Replica(1)
		last := r.Revisions().Last()
		st.Drop = isTransfer(1)
		st.beginTransfer(1, st.others(l)[0])
		for range 3 { // raft drops all proposals during a transfer
			req := puts("a", "lost")
			req.Deadline = l.Now() + wire.Instant(90*time.Millisecond)
			st.await(l.ask(req))
		}
		st.Until("the transfer to fail", 5*time.Second, func() bool {
			return !r.Members().TransferInProgress()
		})
		if !r.Leading() || r.Revisions().Last() != last {
			st.Failf("leading: %v, at %v, was at %v", r.Leading(), r.Revisions().Last(), last)
		}
		wrote, compared := l.ask(puts("a", "1")), puts("b", "1")
		compared.Txn.Compares = []kv.Compare{{
			Key: []byte("a"), Target: kv.CompareMod, Relation: kv.Greater, Number: int64(last + 1),
		}}
		o := l.ask(compared)
		if got := st.await(wrote).Txn.Revision; got != last+1 {
			st.Failf("%v follows %v", got, last)
		}
		if st.await(o).Txn.Succeeded {
			st.Failf("a has a revision above %v", last+1)
		}
		st.agree()
	}, mutant.KeepOverlay)
}

// depose makes node 2 the leader of shard 1, which has all keys and assigns its
// revisions itself. Node 1 does not know it, and still leads the system shard.
func (st *cluster) depose() {
	first, second := st.node(1), st.node(2)
	st.beginTransfer(1, second)
	st.Drop = func(m *sim.Message) bool { return m.RaftOf(1) != nil && m.To == first.ID }
	st.Settle()
	if st.leaderOf(kv.SystemShard) != first || !first.Replica(1).Leading() ||
		!second.Replica(1).Leading() {
		st.Failf("node 1 does not believe that it leads shard 1")
	}
}

// readsPast returns a transaction that reads a key at a revision, and writes another
// one.
func readsPast(key string, at kv.Revision) worker.Request {
	req := puts("other", "1")
	read := gets(key).Range
	read.Revision = at
	req.Txn.Success = append([]kv.Op{{Range: read}}, req.Txn.Success...)
	return req
}

// A deposed leader does not know the last revision. So it can't say that a revision
// does not exist yet.
func TestDeposedLeaderDoesNotKnowFuture(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.depose()
		rev := st.node(2).put("a", "1")
		o := st.node(1).ask(readsPast("a", rev))
		st.Settle()
		if o.reply != nil {
			st.Failf("a deposed leader answers %+v", o.reply)
		}
		st.Heal()
		if r := st.await(o); r.Err != nil || value(r.Txn.Results[0].Range) != "1" {
			st.Failf("%+v", r)
		}
		st.agree()
	})
}

// It does not know at which revision a lease was granted, either.
func TestDeposedLeaderAndLeases(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.depose()
		rev := st.node(2).put("a", "1")
		o := st.node(3).ask(leaseRequest(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 5}))
		st.Settle()
		st.Heal()
		if r := st.await(o); r.Err != nil || r.Lease.Lease.Revision != rev {
			st.Failf("the lease was granted at %+v, the last revision is %v", r, rev)
		}
		st.agree()
	})
}

// The answer to a keep-alive says that a lease has its full time left. That must be
// true however long it takes to learn the last revision, which is also in the answer.
func TestRenewedLeaseHasFullTime(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(kv.SystemShard)
		st.transfer(1, st.node(2))
		st.grant(7, 2)
		st.Drop = func(m *sim.Message) bool {
			return m.From == l.ID && m.Request != nil && m.Request.Oracle != nil
		}
		o := st.node(3).ask(leaseRequest(wire.Lease{Op: wire.LeaseKeepAlive, ID: 7}))
		st.Settle()
		if o.reply != nil {
			st.Failf("the last revision is known")
		}
		st.Wait(900 * time.Millisecond)
		st.Drop = nil
		if r := st.await(o); r.Err != nil {
			st.Failf("a keep-alive: %w", r.Err)
		}
		renewed := st.Now()
		st.Until("the lease to end", 5*time.Second, func() bool {
			return l.Worker().Load().Leases.Held == 0
		})
		if lived := st.Now() - renewed; lived < 2*time.Second {
			st.Failf("the lease ends %v after it was renewed", lived)
		}
		st.agree()
	})
}

// An oracle that answers late, or a node that hears it late, leaves no gap.
func TestSlowOracleLeavesNoGap(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		key, h := keyLedApartFromOracle(st)
		for _, slow := range []func(*sim.Message) bool{isOracleRequest, isOracleAnswer} {
			before := h.put(key, "1")
			st.Hold = slow
			put := h.ask(puts(key, "2"))
			st.Wait(time.Second)
			st.Heal()
			if after := st.await(put).Txn.Revision; after != before+1 {
				st.Failf("%v follows %v", after, before)
			}
		}
		st.agree()
	})
}

// A write whose revision is lost on its way gets another one, long before its timeout.
func TestLostRevisionIsReplaced(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		key, h := keyLedApartFromOracle(st)
		st.Drop = isOracleAnswer
		put := h.ask(puts(key, "1"))
		st.Wait(tick)
		st.Heal()
		st.Wait(500 * time.Millisecond)
		if put.reply == nil || put.reply.Err != nil {
			st.Failf("the put has the reply %+v", put.reply)
		}
		st.agree()
	})
}

// keyLedApartFromOracle returns a key, and the leader of its shard, which does not run the oracle.
func keyLedApartFromOracle(st *cluster) (string, *node) {
	if h := st.leader(1); h != st.leader(kv.SystemShard) {
		return "a", h
	}
	return "z", st.leader(2)
}

func isOracleRequest(m *sim.Message) bool { return m.Request != nil && m.Request.Oracle != nil }

func isOracleAnswer(m *sim.Message) bool { return m.Response != nil && m.Response.Oracle != nil }
