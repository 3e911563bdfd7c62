package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/worker"
)

// grown has a shard, the last, whose leader has no copy of the system shard.
var grown = setting{nodes: 5, splitAt: []string{"b", "c", "d"}}

// Such a leader gets no heartbeats that tell the last revision. It closes that all the same, or a
// serializable range over its shard would stay old as long as nobody writes there.
func TestLeaderWithoutSystemShardCloses(t *testing.T) {
	prove(t, grown, func(st *cluster) {
		if st.leader(4).Replica(kv.SystemShard) != nil {
			st.Failf("the leader has the system shard: this test shows nothing")
		}
		for _, quiet := range []time.Duration{0, 5 * time.Second} {
			st.Wait(quiet)
			rev := st.leader(1).put("a", "1")
			st.Wait(time.Second)
			for _, h := range st.nodes {
				r := st.await(h.ask(worker.Request{Range: &kv.RangeRequest{Serializable: true}}))
				if st.must(r.Err); r.Range.Revision < rev {
					st.Failf("%v reads at %v, a second after %v", h.ID, r.Range.Revision, rev)
				}
			}
		}
	})
}

// The events of a transaction over shards wait for no tick, on any node.
func TestEventsOfTransactionOverShardsComeAtOnce(t *testing.T) {
	prove(t, grown, func(st *cluster) {
		for _, h := range st.nodes {
			w := h.watch(kv.PrefixRange([]byte("d")), 0)
			st.Wait(time.Second)
			st.leader(1).write(puts("a", "1", "d", "1"))
			if st.Settle(); len(w.events) != 1 {
				st.Failf("the watch on %v has %d events", h.ID, len(w.events))
			}
		}
	})
}
