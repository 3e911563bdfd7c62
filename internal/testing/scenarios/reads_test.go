package scenarios

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// With Raft's lease-based reads, a leader answers as long as it believes that it leads.
// An isolated one does so for two election timeouts, while others elect after one. Here
// such a leader gets reads during all that time.
func TestRaftLeaseReads(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		old := st.leader(1)
		old.put("a", "0")
		st.isolate(old)
		for i := range 60 {
			old.ask(gets("a"))
			old.ask(puts("b", "lost"))
			for _, h := range st.others(old) {
				h.ask(puts("a", fmt.Sprint(i)))
			}
			st.Wait(tick)
		}
		st.agree()
	}, mutant.SkipLeaseCheck)
}

// After a leadership transfer the next leader is elected at once, whatever the voters
// promised the old one, so its lease is worth nothing (raft#99, etcd#12704). Here the
// old leader gets no message of its group after the transfer has begun, and gets a read
// before its lease would end.
func TestRaft99(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		old := st.leader(2)
		next := st.others(old, st.leader(1))[0]
		old.put("z", "1")
		told := false
		st.Drop = func(l *sim.Message) bool {
			r := l.RaftOf(2)
			told = told || r != nil && r.Msg.GetType() == raftpb.MsgTimeoutNow
			return told && r != nil && l.To == old.ID
		}
		old.giveTo(next)
		st.Until("the other to lead", 5*time.Second, func() bool {
			return next.Replica(2).Leading()
		})
		next.put("z", "2")
		o := old.ask(gets("z"))
		st.Settle()
		if o.reply != nil && value(o.reply.Range) != "2" {
			st.Failf("a read that began after the write tells %q", value(o.reply.Range))
		}
		st.agree()
	}, mutant.RenewAfterTransfer)
}

// A voter that restarted knew no leader, and voted at once, while the leader's lease
// relied on it. Here such a voter is connected to a third node, which was isolated from
// the leader, and campaigns.
func TestRaftRestartedVoter(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		old := st.leader(1)
		voter, rival := st.others(old)[0], st.others(old)[1]
		old.put("a", "1")
		st.isolate(old, rival)
		st.Wait(3 * time.Second)
		voter.Kill()
		st.isolate(old, voter)
		voter.Start()
		for range 8 { // as long as the lease lasts
			for _, s := range st.Shards() {
				rival.Replica(s.ID).Campaign()
			}
			st.Settle()
			if rival.Replica(1).Leading() && rival.Replica(kv.SystemShard).Leading() {
				rival.put("a", "2")
			}
			old.ask(gets("a"))
			st.Wait(tick)
		}
		st.agree()
	}, mutant.ForgetVote, mutant.PromiseNothing)
}

// A former leader closed a timestamp above writes of its successor, and readers of its
// replica missed these writes (cockroach#114059, #121480). Here a leader is isolated
// only from its group, learns the oracle's revision, and has reads and a watch.
func TestCockroach114059(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		old := st.leader(2)
		e := old.watch(everything, 0)
		st.apart(2, old)
		st.Until("another leader", 10*time.Second, func() bool {
			return st.leaderOf(2) != nil && st.leaderOf(2) != old
		})
		h := st.leader(2)
		one := h.put("z", "1")
		two := h.put("a", "2") // the oracle's revision is higher, and its shard says so
		st.Wait(time.Second)
		local := gets("z")
		local.Range.Serializable = true
		if r := st.await(old.ask(local)); r.Err == nil && r.Range.Revision >= one &&
			value(r.Range) != "1" {
			st.Failf("%v reads at %v, and does not see %v", old.ID, r.Range.Revision, one)
		}
		st.Drop = nil
		e.hears(two, fmt.Sprintf("%v z=1, %v a=2", one, two))
		st.agree()
	}, mutant.SkipLeaseCheck)
}

// A read must return all committed writes, not only those that the leader has applied
// (Raft's thesis, 6.4): the leader's disk may be slower than those of a quorum. Here
// the others have applied a write, and sent it to a watch, before the leader has saved
// it.
func TestRaftReadIndex(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		h := st.others(l)[0]
		h.put("a", "1")
		e := h.watch(kv.PointRange([]byte("a")), 0)
		l.StallDisk(true)
		write := l.ask(puts("a", "2"))
		st.Until("the watch to be told", 5*time.Second, func() bool { return len(e.events) > 0 })
		o := l.ask(gets("a")) // replied checks its revision
		st.Wait(200 * time.Millisecond)
		l.StallDisk(false)
		if r := st.await(o); r.Err == nil && value(r.Range) != "2" {
			st.Failf("a watch was told %v, and a read tells %q", e, value(r.Range))
		}
		st.await(write)
		st.agree()
	}, mutant.TellApplied)
}
