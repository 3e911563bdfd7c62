package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// As TestForgottenCommitIsNotRepeated, but a Prepare comes again once the commit is forgotten.
// The primary shard then records an abort, which the coordinator must not believe.
func TestLatePrepareAfterForgottenCommit(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}, mode: replica.ReadQuorum}, func(st *cluster) {
		h, other, asked := st.node(3), st.node(1), false
		var late *sim.Message
		st.Drop = func(m *sim.Message) bool {
			if q := m.Request; late == nil && q != nil && q.Prepare != nil {
				late = new(*m)
			}
			asked = asked || m.From == h.ID && m.Request != nil && m.Request.Decide != nil
			return asked && m.To == h.ID
		}
		o := h.ask(puts("a", "old", "z", "old"))
		st.Until("the request to commit", time.Second, func() bool { return asked })
		h.Pause()
		h.StopClock(time.Minute)
		end := st.Now() + time.Minute
		st.Wait(3 * time.Second)
		other.expect("a", "old")
		other.write(puts("a", "new", "z", "new"))
		st.Wait(end - st.Now() - 3*time.Second)
		st.Receive(late)
		st.Wait(3 * time.Second)
		st.Drop = nil
		h.Resume()
		st.await(o)
		st.Wait(time.Second)
		other.expect("a", "new")
	})
}

// The coordinator dies, and the leaders of both shards change more often than they would wait for
// it. Its locks end all the same.
func TestLocksKeepTheirAgeAcrossLeaders(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h := st.others(st.leader(1), st.leader(2))[0]
		st.Drop = func(m *sim.Message) bool { return m.Request != nil && m.Request.Decide != nil }
		h.ask(puts("a", "1", "z", "1"))
		st.Settle()
		h.Kill()
		locks := func() int {
			return st.leader(1).Replica(1).Load().Locks + st.leader(2).Replica(2).Load().Locks
		}
		if locks() != 2 {
			st.Failf("there are %d locks", locks())
		}
		for range 3 {
			st.Wait(800 * time.Millisecond)
			for shard := kv.ShardID(1); shard <= 2; shard++ {
				st.transfer(shard, st.others(h, st.leader(shard))[0])
			}
		}
		if locks() > 0 {
			st.Failf("%d locks are left", locks())
		}
	})
}
