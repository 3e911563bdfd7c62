package scenarios

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
	"github.com/miruvor/miruvor/sim"
)

// twoShards is a cluster whose shard 1 has the keys below m, and shard 2 the others.
// Node 1 leads the system shard and shard 1, node 2 shard 2.
var twoShards = setting{splitAt: []string{"m"}}

// attaches returns a transaction that puts keys and attaches them to a lease.
func attaches(id kv.LeaseID, keys ...string) worker.Request {
	req := worker.Request{Txn: &kv.TxnRequest{}}
	for _, key := range keys {
		put := &kv.PutRequest{Key: []byte(key), Value: []byte("v"), Lease: id}
		req.Txn.Success = append(req.Txn.Success, kv.Op{Put: put})
	}
	return req
}

// grant grants a lease, and returns the cluster's revision.
func (st *cluster) grant(id kv.LeaseID, seconds int64) kv.Revision {
	r, err := st.node(2).lease(wire.Lease{Op: wire.LeaseGrant, ID: id, TTL: seconds})
	st.must(err)
	return r.Lease.Revision
}

func (h *node) revoke(id kv.LeaseID) {
	_, err := h.lease(wire.Lease{Op: wire.LeaseRevoke, ID: id})
	h.st.must(err)
}

// renew keeps a lease alive, and fails unless it then has its full time left.
func (h *node) renew(id kv.LeaseID) {
	r, err := h.lease(wire.Lease{Op: wire.LeaseKeepAlive, ID: id})
	h.st.must(err)
	if r.Lease.TTL != r.Lease.Granted {
		h.st.Failf("lease %d has %d of %d seconds left after it was renewed", id, r.Lease.TTL,
			r.Lease.Granted)
	}
}

// secondsLeft returns the time that a lease has left, or -1 if there is no such lease.
func (h *node) secondsLeft(id kv.LeaseID) int64 {
	r, err := h.lease(wire.Lease{Op: wire.LeaseTimeToLive, ID: id})
	if errors.Is(err, kv.ErrLeaseNotFound) {
		return -1
	}
	h.st.must(err)
	return r.Lease.TTL
}

// noLeases fails if any running node still has a lease, or a key that is attached to
// one, or if keys were deleted at several revisions after since.
func (st *cluster) noLeases(since kv.Revision) {
	deleted := map[kv.Revision]bool{}
	for _, h := range st.nodes {
		if !h.Serves() {
			continue
		}
		for _, s := range st.Shards() {
			if h.holds(keyspace.LeaseMetaSpan(s.ID)) || h.holds(keyspace.LeaseIndexSpans(s.ID)) {
				st.Failf("%v still has leases in %v", h.ID, s.ID)
			}
			for e, err := range mvcc.History(h.Engine(), s.ID, since+1, 0) {
				st.must(err)
				if e.Deleted {
					deleted[e.Revision] = true
				}
			}
		}
	}
	if len(deleted) > 1 {
		st.Failf("keys were deleted at %d revisions", len(deleted))
	}
}

// holds reports whether the node has any pair in a span of its engine.
func (h *node) holds(span keyspace.Span) bool {
	it, err := h.Engine().NewIter(span.Start, span.End)
	h.st.must(err)
	found := it.First()
	h.st.must(errors.Join(it.Error(), it.Close()))
	return found
}

// fromRaft selects the Raft messages of a shard that a node sends.
func fromRaft(shard kv.ShardID, h *node) func(*sim.Message) bool {
	return func(m *sim.Message) bool { return m.RaftOf(shard) != nil && m.From == h.ID }
}

// During a transfer of the leadership, the next leader grants and revokes leases.
func TestLeasesDuringTransfer(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.grant(7, 60)
		st.beginTransfer(kv.SystemShard, st.node(2))
		st.grant(8, 60)
		st.beginTransfer(kv.SystemShard, st.node(1))
		st.node(2).revoke(7)
		if st.leader(kv.SystemShard) != st.node(1) {
			st.Failf("%v leads", st.leader(kv.SystemShard).ID)
		}
		st.agree()
	})
}

// The time left survives the leader, to a tenth of the time to live.
func TestLeaseTimeSurvivesLeader(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.grant(7, 100)
		st.Wait(55 * time.Second)
		st.leader(kv.SystemShard).Crash()
		st.Wait(3 * time.Second)
		if left := st.node(2).secondsLeft(7); left < 100-55-3 || left > 100-50 {
			st.Failf("%d seconds are left", left)
		}
		st.agree()
	})
}

// A lease lives for its full time after the answer to a keep-alive, even if the leader
// that answered dies. If nobody renews it, it ends with its keys.
func TestRenewedLeaseOutlivesLeader(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h := st.node(2)
		st.grant(7, 5)
		h.write(attaches(7, "a", "b"))
		st.Wait(3500 * time.Millisecond)
		h.renew(7)
		renewed := st.Now()
		st.leader(kv.SystemShard).Crash()
		for st.Now() < renewed+4800*time.Millisecond {
			st.Wait(100 * time.Millisecond)
			if h.secondsLeft(7) < 0 {
				st.Failf("the lease is gone after %v", st.Now()-renewed)
			}
		}
		st.Wait(5 * time.Second)
		if left := h.secondsLeft(7); left >= 0 {
			st.Failf("%d seconds are left", left)
		}
		st.noLeases(0)
		st.agree()
	})
}

// An isolated leader believes that the time of a lease is up, but can't revoke it while
// clients renew it at the next leader.
func TestDeposedLeaderRevokesNothing(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h, old := st.node(2), st.leader(kv.SystemShard)
		st.grant(7, 2)
		h.write(attaches(7, "n"))
		h.renew(7)
		st.Wait(1800 * time.Millisecond)
		st.isolate(old)
		st.Until("another leader", 3*time.Second, func() bool {
			l := st.leaderOf(kv.SystemShard)
			return l != nil && l != old
		})
		h.renew(7)
		if n := old.Worker().Load().Leases.Expired; n != 1 {
			st.Failf("%d leases expired at the deposed leader", n)
		}
		st.Connect()
		for range 8 {
			st.Wait(500 * time.Millisecond)
			h.renew(7)
		}
		st.node(1).expect("n", "v")
		st.agree()
	})
}

// A leader whose entries reach nobody can still talk to the leaders of other shards. It
// must not delete the keys of a lease before its log says that the lease is revoked.
func TestRevocationWaitsForLog(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		old := st.leader(kv.SystemShard)
		st.grant(7, 2)
		st.node(2).write(attaches(7, "n"))
		st.node(2).renew(7)
		st.Wait(1800 * time.Millisecond)
		st.Drop = fromRaft(kv.SystemShard, old)
		st.Until("the lease to expire", time.Second, func() bool {
			return old.Worker().Load().Leases.Expired == 1
		})
		if !old.Replica(kv.SystemShard).Leading() {
			st.Failf("%v does not believe that it leads", old.ID)
		}
		st.Wait(200 * time.Millisecond)
		st.node(3).expect("n", "v")
		st.agree()
	})
}

// A leader that can't know whether another one leads does not answer requests for
// leases.
func TestLeaderWithoutQuorumIsSilent(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		old := st.leader(kv.SystemShard)
		st.grant(7, 60)
		st.isolate(old)
		st.Wait(600 * time.Millisecond) // its leader lease has expired
		if !old.Replica(kv.SystemShard).Leading() {
			st.Failf("%v has stepped down already", old.ID)
		}
		for _, req := range []wire.Lease{
			{Op: wire.LeaseKeepAlive, ID: 7},
			{Op: wire.LeaseTimeToLive, ID: 7},
			{Op: wire.LeaseList},
			{Op: wire.LeaseRevoke, ID: 8},
			{Op: wire.LeaseGrant, ID: 7, TTL: 9},
		} {
			o := old.ask(leaseRequest(req))
			st.Settle()
			if o.reply != nil {
				st.Failf("it answers %+v: %+v", req, o.reply)
			}
		}
		st.agree()
	}, mutant.SkipLeaseCheck)
}

// No key is attached to a lease before the system shard's log has the key's shard.
func TestAttachWaitsForLog(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h, l := st.node(3), st.leader(kv.SystemShard)
		st.grant(7, 60)
		st.Drop = fromRaft(kv.SystemShard, l)
		o := h.ask(attaches(7, "z"))
		st.Settle()
		if o.reply != nil {
			st.Failf("the put is answered: %+v", o.reply)
		}
		l.Crash()
		st.Drop = nil
		st.Wait(7 * time.Second)
		h.revoke(7)
		st.Wait(time.Second)
		st.noLeases(0)
		st.agree()
	})
}

// The deletion of a lease's keys may arrive so late that the ID is granted again, and
// the key is attached to the new lease. The key then stays.
func TestLateDeletionOfLease(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		first := st.node(1)
		st.grant(7, 60)
		first.write(attaches(7, "n"))
		var late *sim.Message
		st.Drop = func(m *sim.Message) bool {
			q := m.Request
			if late != nil || m.From != first.ID || q == nil || q.Txn == nil ||
				q.Txn.Success[0].Txn == nil {
				return false
			}
			late = new(*m)
			return true
		}
		st.node(3).ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
		st.Wait(8 * time.Second)
		st.noLeases(0)
		if late == nil {
			st.Failf("no deletion was sent")
		}
		st.grant(7, 60)
		first.write(attaches(7, "n"))
		st.Receive(late)
		st.Wait(time.Second)
		st.node(3).expect("n", "v")
		st.agree()
	})
}

// While a shard can't be reached, a lease with keys there keeps them all. Then it ends.
func TestRevocationIsRetried(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.grant(7, 2)
		st.node(3).write(attaches(7, "a", "z"))
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.Wait(9 * time.Second)
		st.node(3).expect("a", "v")
		st.Drop = nil
		st.Wait(6 * time.Second)
		st.noLeases(0)
		st.agree()
	})
}

// If a lease has too many keys for one transaction, several delete them.
func TestManyKeysOfLease(t *testing.T) {
	suite.SkipIfQuick(t)
	prove(t, twoShards, func(st *cluster) {
		const count, size = 90, 50_000
		st.grant(7, 60)
		for i := range count {
			key := fmt.Sprintf("%02d%s", i, strings.Repeat("k", size))
			st.node(1).write(attaches(7, key))
		}
		st.node(3).revoke(7)
		deleted := map[kv.Revision]int{}
		sum := 0
		for e, err := range mvcc.History(st.node(1).Engine(), 1, 0, 0) {
			st.must(err)
			if e.Deleted {
				deleted[e.Revision]++
				sum++
			}
		}
		if sum != count || len(deleted) != 2 {
			st.Failf("keys deleted by revision: %v", deleted)
		}
		st.agree()
	})
}

// expireMany grants leases from 100 on that expire together, each with a key.
func (st *cluster) expireMany(count int, seconds int64, prefix string) {
	var ops []*op
	for i := range kv.LeaseID(count) {
		grant := wire.Lease{Op: wire.LeaseGrant, ID: 100 + i, TTL: seconds}
		ops = append(ops, st.node(1).ask(leaseRequest(grant)))
	}
	for i, o := range ops {
		st.must(st.await(o).Err)
		ops[i] = st.node(1).ask(attaches(kv.LeaseID(100+i), fmt.Sprint(prefix, i)))
	}
	for _, o := range ops {
		st.must(st.await(o).Err)
	}
}

// Many leases can't end because their shard is down. Those of other shards still do.
func TestStuckRevocationsStopNoOthers(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.expireMany(200, 3, "z")
		st.grant(7, 4)
		st.node(3).write(attaches(7, "a"))
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.Wait(7 * time.Second)
		st.node(3).expect("a", "")
		st.Drop = nil
		st.Wait(10 * time.Second)
		st.node(3).expect("z199", "")
		st.agree()
	})
}

// Thousands of them delay the others by about one request timeout.
func TestRevocationsWaitForSilentShard(t *testing.T) {
	suite.SkipUnlessLong(t)
	prove(t, twoShards, func(st *cluster) {
		st.expireMany(2000, 3, "z")
		st.grant(7, 4)
		st.node(3).write(attaches(7, "a"))
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.Wait(11 * time.Second)
		st.node(3).expect("a", "")
		st.Drop = nil
		st.Wait(10 * time.Second)
		st.node(3).expect("z1999", "")
	})
}

// A shard that is back does not wait for one that is still down.
func TestRevocationsGoOnInShardThatIsBack(t *testing.T) {
	suite.SkipIfQuick(t)
	prove(t, twoShards, func(st *cluster) {
		st.grant(7, 600)
		st.grant(8, 9)
		st.node(3).write(attaches(7, "a"))
		st.node(3).write(attaches(8, "b"))
		st.expireMany(700, 3, "z")
		secondIsDown := func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.Drop = secondIsDown
		st.Wait(8 * time.Second)
		st.Drop = func(m *sim.Message) bool { return secondIsDown(m) || m.RaftOf(1) != nil }
		st.Wait(8 * time.Second)
		st.Drop = secondIsDown
		st.Wait(3 * time.Second)
		st.node(3).expect("b", "")
		st.node(3).revoke(7)
	})
}

// A client's revocation does not wait behind leases that have expired.
func TestClientRevokesFirst(t *testing.T) {
	suite.SkipUnlessLong(t)
	prove(t, twoShards, func(st *cluster) {
		st.expireMany(1000, 3, "z")
		st.grant(7, 60)
		st.node(3).write(attaches(7, "a"))
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.Wait(4 * time.Second)
		began := st.Now()
		if st.node(3).revoke(7); st.Now() > began+2*time.Second {
			st.Failf("it took %v", st.Now()-began)
		}
	})
}

// A lease ends without a shard that was split off before it had keys, also under another leader.
func TestRevocationLeavesOutEarlierChildren(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.node(1).put("z", "1")
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		st.split("m")
		st.grant(7, 60)
		st.node(3).write(attaches(7, "a", "g"))
		st.split("f")
		st.transfer(kv.SystemShard, st.others(st.leader(kv.SystemShard))[0])
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(2) != nil }
		st.Wait(2 * time.Second)
		st.node(3).revoke(7)
		st.node(3).expect("g", "")
	})
}

// Keys that can't all be deleted at one revision are deleted in small parts, with those of
// other leases in between.
func TestVeryManyKeysOfLease(t *testing.T) {
	suite.SkipUnlessLong(t)
	prove(t, setting{}, func(st *cluster) {
		st.grant(7, 60)
		for i := range 12 {
			var keys []string
			for j := range 1000 {
				keys = append(keys, fmt.Sprintf("%02d%0400d", i, j))
			}
			st.node(1).write(attaches(7, keys...))
		}
		st.grant(8, 60)
		last := st.node(1).write(attaches(8, "lock"))
		large := st.node(1).ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
		small, err := st.node(1).lease(wire.Lease{Op: wire.LeaseRevoke, ID: 8})
		st.must(err)
		end := st.await(large).Lease.Lease.Revision
		if end != last+4 || small.Lease.Revision > end {
			st.Failf("after %v, 12,000 keys are gone at %v, one at %v", last, end,
				small.Lease.Revision)
		}
	})
}

// A planned transfer of the system shard's leadership waits for a revocation, which would be
// uncertain otherwise. A later one goes to the new leader.
func TestTransferWaitsForRevocation(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		h, from := st.node(3), st.leader(kv.SystemShard)
		st.attach(7, 600)
		st.attach(8, 600)
		st.Hold = asksLeaseKeys
		first := h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 7}))
		st.must(from.Replica(kv.SystemShard).Members().RequestTransfer(h.ID,
			from.Now()+wire.Instant(5*time.Second)))
		st.Wait(250 * time.Millisecond)
		later := h.ask(leaseRequest(wire.Lease{Op: wire.LeaseRevoke, ID: 8}))
		st.Settle()
		st.Hold = func(m *sim.Message) bool {
			return asksLeaseKeys(m) && m.From == from.ID && m.Request.Lease.ID == 8
		}
		st.must(st.await(first).Err)
		st.must(st.await(later).Err)
		if st.leaderOf(kv.SystemShard) != h {
			st.Failf("%v does not lead", h.ID)
		}
	})
}

// A revocation that can't end does not keep the leadership.
func TestTransferDespiteRevocation(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		st.node(3).beginRevocation(7)
		st.leader(kv.SystemShard).giveTo(st.node(3))
		st.Until("the transfer", time.Second, func() bool {
			return st.leaderOf(kv.SystemShard) == st.node(3)
		})
		st.Hold = nil
	})
}

// A grant is applied after its first checkpoint was due, and the leader is handing over by then.
// It still answers: the next leader would refuse the ID as taken.
func TestLateGrantIsNotRepeated(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(kv.SystemShard)
		st.grant(1, 60)
		l.StallDisk(true)
		st.Hold = func(m *sim.Message) bool {
			r := m.RaftOf(kv.SystemShard)
			return r != nil && r.Msg.GetType() == raftpb.MsgTimeoutNow
		}
		grant := l.ask(leaseRequest(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 2}))
		members := l.Replica(kv.SystemShard).Members()
		st.Until("a transfer", 5*time.Second, members.TransferInProgress)
		l.StallDisk(false)
		st.Wait(tick)
		st.Hold = nil
		if err := st.await(grant).Err; err != nil {
			st.Failf("the grant: %v", err)
		}
	})
}
