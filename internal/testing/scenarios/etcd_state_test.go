package scenarios

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// A member that had restored a snapshot did not know the users in it until it
// restarted, and refused entries that others applied. Here there are no users, but
// alarms, leases and the compacted revision also decide which writes are allowed: a
// node that has them from a snapshot leads next, and must decide like the others.
func TestEtcd14571(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		h, full := st.node(3), kv.Alarm{Node: 2, Kind: kv.AlarmNoSpace}
		first := st.node(1).put("k", "0")
		st.isolate(h)
		st.Wait(3 * time.Second)
		_, err := st.node(1).lease(wire.Lease{Op: wire.LeaseGrant, ID: 7, TTL: 600})
		st.must(err)
		hung := puts("hung", "1")
		hung.Txn.Success[0].Put.Lease = 7
		st.node(2).write(hung)
		for i := range 10 {
			st.node(1).put("k", fmt.Sprint(i))
			st.node(2).alarms(wire.AlarmRaise, kv.Alarm{Node: 1, Kind: kv.AlarmNoSpace})
			st.node(2).alarms(wire.AlarmClear, kv.Alarm{Node: 1, Kind: kv.AlarmNoSpace})
		}
		st.node(1).alarms(wire.AlarmRaise, full)
		st.node(1).compact(first + 2)
		for _, o := range st.others(h) {
			o.Flush()
		}
		st.Heal()
		st.Until("all nodes to be level", 20*time.Second, st.Healthy)
		st.prefer(st.leader(kv.SystemShard), h)
		st.isolate(st.node(1)) // it must not lead again
		st.Until("the third node to lead", 10*time.Second, func() bool {
			return st.leaderOf(kv.SystemShard) == h && st.leaderOf(1) == h
		})
		if got := h.alarms(wire.AlarmList, kv.Alarm{}); len(got) != 1 || got[0] != full {
			st.Failf("the alarms are %v, want %v", got, full)
		}
		r, err := h.lease(wire.Lease{Op: wire.LeaseTimeToLive, ID: 7})
		if err != nil || r.Lease.Granted != 600 {
			st.Failf("the lease is %+v, %v", r, err)
		}
		h.expect("k", "9")
		old := gets("k")
		old.Range.Revision = first
		if r := st.await(h.ask(old)); r.Err == nil {
			st.Failf("what is compacted can be read")
		}
		st.agree()
	}, mutant.ForgetAlarms)
}

// A member that received a second snapshot while it applied the first one removed the
// first one's file. Here the disk is slow when the next snapshots come, from the same
// leader and from another, and the power fails at every step after that.
func TestEtcd18055(t *testing.T) {
	prove(t, setting{bounds: keepFew}, func(st *cluster) {
		for n := range 8 {
			h := st.node(3)
			st.leaveBehind(h, 12)
			h.StallDisk(true)
			st.Heal()
			st.Until("a snapshot", 10*time.Second, func() bool { return h.Saving() })
			for range 3 {
				for i := range 6 {
					st.others(h)[0].put("k", fmt.Sprint(n, i))
				}
				for _, o := range st.others(h) {
					o.Flush()
				}
				st.Wait(200 * time.Millisecond)
			}
			if l := st.leader(1); n%2 == 0 {
				st.prefer(l, st.others(h, l)[0])
			}
			h.StallDisk(false)
			h.CrashAfter(n)
			st.Wait(time.Second)
			h.Crash()
			h.Start()
			st.Until("all nodes to be level", 20*time.Second, st.Healthy)
		}
		st.agree()
	}, mutant.SnapshotLate)
}

// A leader was stopped while another was elected and wrote. It then took late heartbeat
// responses for responses to a new read index request, and returned its old data. Here
// it continues with a read that began after the write, and gets the old responses
// first.
func TestEtcd20418(t *testing.T) {
	for _, mode := range []replica.ReadMode{replica.ReadLease, replica.ReadQuorum} {
		name, bugs := "lease", []mutant.Mutant{mutant.SkipLeaseCheck}
		if mode == replica.ReadQuorum {
			name = "quorum"
		}
		t.Run(name, func(t *testing.T) {
			prove(t, setting{mode: mode}, func(st *cluster) { pausedLeader(st) }, bugs...)
		})
	}
}

func pausedLeader(st *cluster) {
	h := st.leader(1)
	h.put("a", "1")
	// Two heartbeats for reads are in progress, of the shard and of the oracle.
	ack := func(shard kv.ShardID) func(l *sim.Message) bool {
		return func(l *sim.Message) bool {
			r := l.RaftOf(shard)
			return r != nil && l.To == h.ID && r.Msg.GetType() == raftpb.MsgHeartbeatResp
		}
	}
	st.Hold = ack(1)
	h.ask(gets("a"))
	st.Settle()
	st.Hold = func(l *sim.Message) bool { return ack(1)(l) || ack(kv.SystemShard)(l) }
	h.ask(gets("a"))
	st.Settle()
	h.Pause()
	st.Until("another leader", 10*time.Second, func() bool {
		return st.leaderOf(1) != nil && st.leaderOf(kv.SystemShard) != nil
	})
	next := st.leader(1)
	next.put("a", "2")
	news := st.Messages
	h.Resume()
	o := h.ask(gets("a"))
	st.Work()
	for len(st.Messages) > 0 { // the old responses, one by one
		l := st.Messages[0]
		st.Messages = st.Messages[1:]
		if ack(1)(&l) || ack(kv.SystemShard)(&l) || l.From == h.ID && l.To == h.ID {
			st.Receive(&l)
			st.Work()
		}
	}
	if o.reply != nil && o.reply.Err == nil && value(o.reply.Range) != "2" {
		st.Failf("a read that began after the write tells %q", value(o.reply.Range))
	}
	st.Messages = append(st.Messages, news...)
	st.Hold = nil
	h.expect("a", "2")
	st.agree()
}
