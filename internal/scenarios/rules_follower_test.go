package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/sim"
)

// With several shards a follower answers reads itself: short ones if it has closed their
// revision, and long ones in any case.
func TestFollowerReadsAtClosedRevision(t *testing.T) {
	prove(t, many(2), func(st *cluster) {
		l := st.leader(2)
		follower := st.others(l)[0]
		st.Wait(time.Second) // until it knows that it has caught up
		st.Drop = func(m *sim.Message) bool {
			if m.Request != nil && m.Request.Range != nil && m.From != m.To {
				st.Failf("%v passes a read on to %v", m.From, m.To)
			}
			return false
		}
		l.put("z", "1")
		l.put("a", "1")
		list := gets("z")
		list.Range.End = nil
		if r := st.await(follower.ask(list)); value(r.Range) != "1" {
			st.Failf("a list has %q", value(r.Range))
		}
		l.put("z", "2")
		st.Wait(300 * time.Millisecond)
		follower.expect("z", "2")
		st.Drop = nil
		l.put("z", "3")
		follower.expect("z", "3")
	})
}
