package scenarios

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// apart drops all messages between the node's replica of a shard and the others.
func (st *cluster) apart(shard kv.ShardID, h *node) {
	st.Drop = func(l *sim.Message) bool {
		return l.RaftOf(shard) != nil && (l.From == h.ID || l.To == h.ID)
	}
}

// Two leaders of TiKV's placement driver handed out timestamps at the same time. Here
// the old leader of the system shard still leads data, and is isolated only within the
// system shard's group. Its clients write to several shards with revisions of its
// oracle, while others get revisions of the next oracle.
func TestPD1661(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for range 5 {
			old := st.leader(kv.SystemShard)
			st.apart(kv.SystemShard, old)
			for i := range 40 {
				for _, h := range st.nodes {
					h.ask(puts("a"+h.ID.String(), fmt.Sprint(i), "z"+h.ID.String(), fmt.Sprint(i)))
					h.ask(gets())
				}
				st.Wait(tick)
			}
			st.Until("another leader", 10*time.Second, func() bool {
				l := st.leaderOf(kv.SystemShard)
				return l != nil && l != old
			})
			st.Heal()
			st.Wait(time.Second)
		}
		st.agree()
	}, mutant.SkipLeaseCheck)
}

// A deposed leader of the placement driver replaced its successor's upper bound with
// its own. Here the oracle needs a higher bound, which has to wait, hands out all
// revisions below the current one, and is deposed; its bound arrives when the next
// oracle is at work.
func TestPD9157(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		old := st.leader(kv.SystemShard)
		st.Hold = func(l *sim.Message) bool {
			r := l.RaftOf(kv.SystemShard)
			return r != nil && l.From == old.ID && r.Msg.GetType() == raftpb.MsgApp
		}
		var ops []*op
		for i := range 1200 { // a bound is 1,000 ahead
			ops = append(ops, old.ask(puts("a", "1")))
			if i%600 == 599 {
				st.Settle()
			}
		}
		if ops[0].reply == nil || ops[len(ops)-1].reply != nil {
			st.Failf("of %d writes, the first are to be answered, and none above the bound",
				len(ops))
		}
		st.isolate(old)
		st.Until("another leader", 10*time.Second, func() bool {
			l := st.leaderOf(kv.SystemShard)
			return l != nil && l != old && st.leaderOf(1) != old
		})
		for i := range 20 {
			st.leader(kv.SystemShard).put("z", fmt.Sprint(i))
		}
		st.Heal()
		for i := range 20 {
			st.leader(kv.SystemShard).put("b", fmt.Sprint(i))
		}
		st.agree()
	}, mutant.ReuseRevision)
}

// A leader of the placement driver that was elected again continued from its state in
// memory, below the timestamps that another leader had handed out meanwhile. Here the
// leadership moves to another node and back.
func TestPD4884(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		first := st.leader(kv.SystemShard)
		for range 50 {
			first.put("a", "1")
		}
		st.isolate(first)
		st.Until("another leader", 10*time.Second, func() bool {
			l := st.leaderOf(kv.SystemShard)
			return l != nil && l != first && st.leaderOf(1) != first
		})
		next := st.leader(kv.SystemShard)
		for range 50 {
			next.put("z", "2")
		}
		st.Heal()
		st.Until("the first to lead again", 30*time.Second, func() bool {
			return st.leaderOf(kv.SystemShard) == first
		})
		first.put("a", "3")
		for _, h := range st.nodes {
			h.expect("a", "3")
			h.expect("z", "2")
		}
		st.agree()
	}, mutant.ReuseRevision)
}

// A leader of the placement driver resigned half-way, and timestamps that it had
// returned were handed out again (pd#8836). If there is one data shard, its leader
// assigns the revisions. Here it has a write in flight that never reaches another node,
// answers a read, and dies.
func TestPD8836(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l := st.leader(1)
		l.put("a", "1")
		st.Drop = func(x *sim.Message) bool {
			r := x.RaftOf(1)
			return r != nil && x.From == l.ID && r.Msg.GetType() == raftpb.MsgApp
		}
		l.ask(puts("b", "lost"))
		st.Settle()
		if r := st.await(l.ask(gets("a"))); r.Err != nil {
			st.Failf("a read: %w", r.Err)
		}
		l.Crash()
		st.Drop = nil
		st.Until("another leader", 10*time.Second, func() bool { return st.leaderOf(1) != nil })
		h := st.leader(1)
		h.put("c", "1") // its revision must be above all that clients know
		h.expect("b", "")
		st.agree()
	}, mutant.TellInFlight)
}

// Kine's watches waited for the revision after the last one, which never came if there
// was a gap. Here a node gets a revision for a transaction, and dies before it can use
// it; watches and progress must continue after the gap.
func TestKine82(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h, dies := st.leader(2), st.node(3)
		all, some := h.watch(everything, 0), h.watch(kv.PointRange([]byte("z")), 0)
		one := h.put("z", "1")
		st.Drop = func(l *sim.Message) bool {
			q := l.Request
			return l.From == dies.ID && q != nil && q.Decide != nil
		}
		dies.ask(puts("a", "lost", "z", "lost"))
		st.Settle()
		dies.Crash()
		two := h.put("b", "2")
		if two != one+2 {
			st.Failf("%v follows %v: that is no gap", two, one)
		}
		three := h.put("z", "3") // once the rest of the transaction is cleaned up
		all.hears(three, fmt.Sprintf("%v z=1, %v b=2, %v z=3", one, two, three))
		some.hears(three, fmt.Sprintf("%v z=1, %v z=3", one, three))
		all.ask()
		st.Until("progress", 5*time.Second, func() bool { return len(all.progress) > 0 })
		st.agree()
	})
}

// A progress notification had revision 0, which Kubernetes takes for a deleted history.
// Here clients request progress on all nodes of a cluster without any write.
func TestK3s13305(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for _, h := range st.nodes {
			e := h.watch(everything, 0)
			e.ask()
			st.Until("progress", 10*time.Second, func() bool { return len(e.progress) > 0 })
			if e.progress[0] < kv.FirstRevision {
				st.Failf("%v has got to %v", h.ID, e.progress[0])
			}
		}
	})
}

// Xline gave two commands the same revision. Here all nodes write to all shards at
// once, to one and to several at a time, while leaders die.
func TestXline848(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"g", "p"}}, func(st *cluster) {
		for i := range 45 {
			for _, h := range st.nodes {
				if !h.Serves() {
					continue
				}
				key := string("ahz"[i%3])
				h.ask(puts(key+h.ID.String(), fmt.Sprint(i)))
				h.ask(puts("a", fmt.Sprint(h.ID, i), "z", fmt.Sprint(h.ID, i)))
			}
			st.Round()
			switch i % 15 {
			case 8:
				st.nodes[i/15].Crash()
				st.Wait(time.Second)
			case 12:
				st.nodes[i/15].Start()
				st.Wait(2 * time.Second)
			}
		}
		st.Wait(6 * time.Second)
		st.agree()
	}, mutant.ReuseRevision)
}

// TiDB read at timestamps that the placement driver had not handed out yet, so that
// later writes could get lower ones. Here all nodes refuse future revisions.
func TestTiDB57769(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		last := st.node(1).put("a", "1")
		for _, h := range st.nodes {
			for _, local := range []bool{false, true} {
				for _, key := range []string{"a", "z"} {
					req := gets(key)
					req.Range.Revision, req.Range.Serializable = last+1, local
					r := st.await(h.ask(req))
					if !errors.Is(r.Err, kv.ErrFutureRevision) {
						st.Failf("a read at %v on %v: %+v, %v", last+1, h.ID, r.Range, r.Err)
					}
				}
			}
			txn := puts("b", "1")
			read := gets("a").Range
			read.Revision = last + 1
			txn.Txn.Success = append(txn.Txn.Success, kv.Op{Range: read})
			r := st.await(h.ask(txn))
			if !errors.Is(r.Err, kv.ErrFutureRevision) {
				st.Failf("a transaction that reads at %v: %v", last+1, r.Err)
			}
		}
		if rev := st.node(2).put("z", "1"); rev != last+1 {
			st.Failf("%v follows %v", rev, last)
		}
		st.agree()
	})
}
