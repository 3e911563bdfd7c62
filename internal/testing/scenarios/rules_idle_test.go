package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/sim"
)

// idle waits until a shard is idle on all nodes.
func (st *cluster) idle() {
	st.Until("the shard to be idle", 30*time.Second, func() bool {
		for _, h := range st.nodes {
			if !h.Replica(2).Idling().On() {
				return false
			}
		}
		return true
	})
}

// An idle shard sends no messages of Raft, and keeps its leader, which answers reads at
// once.
func TestIdleShardIsSilent(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		l := st.leader(2)
		l.put("z", "1")
		st.idle()
		st.Drop = func(m *sim.Message) bool {
			if m.RaftOf(2) != nil {
				st.Failf("%v sends a message of Raft", m.From)
			}
			return false
		}
		term := l.Replica(2).Term()
		st.Wait(5 * time.Second)
		if r := st.await(l.ask(gets("z"))); value(r.Range) != "1" {
			st.Failf("a read tells %q", value(r.Range))
		}
		st.Drop = nil
		st.others(l)[0].put("z", "2")
		if l.Replica(2).Term() != term {
			st.Failf("the leader has changed")
		}
		st.agree()
	})
}

// An idle shard replaces its leader about as soon as another one.
func TestIdleLeaderIsReplaced(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		old := st.leader(2)
		old.put("z", "1")
		st.idle()
		st.isolate(old)
		st.Until("another leader", 2500*time.Millisecond, func() bool {
			return st.leaderOf(2) != nil && st.leaderOf(2) != old
		})
		st.leader(2).put("z", "2")
		o := old.ask(gets("z"))
		st.Wait(time.Second)
		if o.reply != nil && o.reply.Err == nil && value(o.reply.Range) != "2" {
			st.Failf("the old leader tells %q", value(o.reply.Range))
		}
		st.agree()
	})
}
