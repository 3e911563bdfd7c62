package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/sim"
)

// A node comes with a new directory, and then with its old one again. The leader knows only of
// the new one. It does not remove the old copy, which answers: the shard would have two voters,
// and stop with the next node that fails.
func TestAnsweringCopyIsNotReplaced(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		l, back, other := st.node(1), st.node(2), st.node(3)
		l.put("a", "1")
		back.Flush()
		back.Kill()
		old := back.Directory()
		st.Hold = func(m *sim.Message) bool { return m.From == other.ID && m.Raft != nil }
		back.Wipe()
		back.Start()
		st.Until("the leader to know the new directory", time.Second, func() bool {
			return l.Knows(back.Node)
		})
		back.Kill()
		back.SetDirectory(old)
		st.must(member.Reinstate(back.Engine()))
		st.Heal()
		st.Drop = func(m *sim.Message) bool { return m.From == back.ID && m.Greeting != nil }
		back.Start()
		st.Wait(3 * time.Second)
		other.Crash()
		l.put("a", "2")
		st.Heal()
		other.Start()
		st.agree()
	})
}
