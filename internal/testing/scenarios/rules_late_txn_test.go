package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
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
