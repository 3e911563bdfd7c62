package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// goOnAlone kills all nodes, and has one go on as a cluster of its own.
func (st *cluster) goOnAlone(h *node) {
	for _, n := range st.nodes {
		n.Kill()
	}
	st.Heal()
	h.Recover()
	h.Check()
	h.Start()
	st.Wait(5 * time.Second)
}

// A node dies when its engine has a snapshot of the system shard, and its log does not have it yet.
// The mark that a recovery appends to that log must survive the next start.
func TestRecoveryAfterCrashInSnapshot(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, bounds: keepFew}, func(st *cluster) {
		l, h := st.leader(kv.SystemShard), st.node(3)
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(0) != nil && m.To == h.ID }
		for id := range kv.LeaseID(20) {
			_, err := l.lease(wire.Lease{Op: wire.LeaseGrant, ID: id + 1, TTL: 600})
			st.must(err)
		}
		l.Flush()
		st.Drop, st.HoldSnapshots = nil, true
		st.AwaitSnapshot()
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(0) != nil && m.To == h.ID }
		h.StallDisk(true)
		st.HoldSnapshots = false
		for range 3000 { // more than the mark in the snapshot allows
			l.put("a", "1")
		}
		last := l.put("a", "2")
		h.StallDisk(false)
		for !h.hasLease(20) {
			if !st.Round() {
				st.Failf("the snapshot is not installed")
			}
		}
		st.goOnAlone(h)
		if rev := h.put("z", "1"); rev <= last {
			st.Failf("%v follows %v", rev, last)
		}
	})
}

// hasLease reports whether the node's engine has the record of a lease.
func (h *node) hasLease(id kv.LeaseID) bool {
	_, err := h.Engine().Get(keyspace.LeaseMetaKey(nil, kv.SystemShard, id))
	return err == nil
}

// A recovery undoes a split. Locks whose primary shard was the new one are released all the same.
func TestRecoveryReleasesLocksOfLostShard(t *testing.T) {
	prove(t, setting{splitAt: []string{"x"}}, func(st *cluster) {
		l, h := st.node(1), st.node(3)
		st.Wait(2 * time.Second) // the nodes tell each other that they can split shards
		behind := func(m *sim.Message) bool {
			return (m.RaftOf(1) != nil || m.RaftOf(3) != nil) && m.To == h.ID
		}
		st.Drop = behind
		st.split("m")
		st.Drop = func(m *sim.Message) bool {
			return behind(m) || m.Request != nil && m.Request.Resolve != nil
		}
		l.ask(puts("n", "1", "z", "1"))
		st.Wait(200 * time.Millisecond)
		if h.Replica(2).Load().Locks != 1 || h.Replica(3) != nil {
			st.Failf("%v has no lock, or has the new shard", h.ID)
		}
		st.goOnAlone(h)
		h.put("z", "2")
	})
}

// The only shard of keys goes on from a copy that ends below the cluster's compaction floor. It can
// be read before its first write.
func TestRecoveredShardIsBelowFloor(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l, h := st.node(1), st.node(3)
		l.put("a", "1")
		st.Wait(time.Second)
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(1) != nil && m.To == h.ID }
		l.put("a", "2")
		l.compact(l.put("a", "3"))
		st.Wait(time.Second)
		st.goOnAlone(h)
		r := st.await(h.ask(worker.Request{Range: &kv.RangeRequest{Serializable: true}}))
		st.must(r.Err)
		if value(r.Range) != "1" {
			st.Failf("the range has %v", r.Range.KVs)
		}
	})
}

// A transaction over two shards builds on a put that still waits for its revision. The survivor has
// the commit record, and the other shard's log only up to any entry. It never has the transaction's
// version of the key without that of the put.
func TestRecoveryKeepsNoWriteWithoutTheOneBefore(t *testing.T) {
	for _, key := range []string{"a", "z"} { // either shard may be the primary one
		prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
			h, shard := st.node(3), kv.ShardID(1)
			if key == "z" {
				shard = 2
			}
			if st.leader(shard) == h {
				st.transfer(shard, st.node(2))
			}
			if st.leader(shard) == st.leader(kv.SystemShard) {
				st.transfer(shard, st.others(h, st.leader(shard))[0])
			}
			l := st.leader(shard)
			l.put(key, "first")
			st.Wait(100 * time.Millisecond)
			last := l.Replica(shard).Applied().Index + 1
			st.Drop = func(m *sim.Message) bool {
				r := m.RaftOf(shard)
				return r != nil && m.To == h.ID && r.Msg.GetIndex()+
					uint64(len(r.Msg.GetEntries())) > last
			}
			st.Hold = func(m *sim.Message) bool {
				return m.Request != nil && m.Request.Oracle != nil
			}
			put := l.ask(puts(key, "second"))
			st.Settle()
			both := st.others(h, l)[0].ask(puts("a", "third", "z", "third"))
			st.Settle()
			st.Hold = nil
			st.must(st.await(put).Err)
			st.must(st.await(both).Err)
			st.Wait(100 * time.Millisecond)
			st.goOnAlone(h)
			h.Flush()
			h.Kill()
			h.Check()
		})
	}
}
