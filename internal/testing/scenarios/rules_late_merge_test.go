package scenarios

import (
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/sim"
)

// A shard takes the keys of another one, and is split later. Then two copies of the request to take
// them arrive, the second while the leader applies long writes. The shard must go on.
func TestLateMergeAfterSplit(t *testing.T) {
	prove(t, twoShards, func(st *cluster) {
		var late *sim.Message
		st.Drop = func(m *sim.Message) bool {
			if q := m.Request; q != nil && q.Merge != nil && q.Merge.Step == wire.MergeTake {
				late = new(*m)
			}
			return false
		}
		st.Wait(2 * time.Second) // the nodes tell each other that they can merge shards
		st.merge("m")
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.Drop = nil
		st.split("k")
		l := st.leader(1)
		l.put("a", "1")

		st.Hold = func(m *sim.Message) bool { return m.RaftOf(1) != nil && m.To == l.ID }
		for _, key := range []string{"b", "c"} {
			l.ask(puts(key, strings.Repeat("v", 600<<10)))
			st.Wait(10 * time.Millisecond)
		}
		st.Receive(late)
		st.Settle()
		st.Hold = nil
		for range 20 {
			l.PauseAfterPass()
			st.Round()
			begun := l.Replica(1).Descriptor().Merge != nil
			if begun {
				st.Receive(late)
			}
			if l.Resume(); begun {
				break
			}
		}
		l.Resume()
		st.Wait(5 * time.Second)
		for _, h := range st.nodes { // a restart would not help
			h.Kill()
			h.Start()
		}
		st.Wait(30 * time.Second)
		for _, h := range st.nodes {
			if s := h.Replica(1).Status(); s.Applied < s.Commit {
				st.Failf("%v has applied %d of %d entries, in %+v", h.ID, s.Applied, s.Commit,
					h.Replica(1).Descriptor().Merge)
			}
		}
		l.put("a", "2")
	})
}
