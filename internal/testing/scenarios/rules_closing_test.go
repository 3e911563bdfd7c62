package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// grown has a shard, the last, whose leader has no copy of the system shard.
var grown = setting{nodes: 5, splitAt: []string{"b", "c", "d"}}

// Such a leader gets no heartbeats that tell the last revision. It closes that all the same, or a
// serializable range over its shard would stay old as long as nobody writes there.
func TestLeaderWithoutSystemShardCloses(t *testing.T) {
	byQuorum := grown
	byQuorum.mode = replica.ReadQuorum
	prove(t, byQuorum, func(st *cluster) {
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

// A recovery may take back the revisions of a shard that numbers itself. A node without any copy is
// easily left running then, so it must not have learned them.
func TestOwnRevisionsStayWithTheirShard(t *testing.T) {
	prove(t, setting{nodes: 5}, func(st *cluster) {
		rev, spare := st.leader(1).put("a", "1"), st.node(5)
		if st.Wait(2 * time.Second); spare.Replica(1) != nil {
			st.Failf("the node has a copy: this test shows nothing")
		}
		if spare.Worker().Revisions().Allocated() >= rev {
			st.Failf("the node knows of %v", rev)
		}
	})
}

// Heartbeats close the revisions of shards without writes, in both modes. So the first serializable
// range after a pause has the last write, and no shard was asked to close.
func TestHeartbeatsCloseQuietShards(t *testing.T) {
	for _, mode := range []replica.ReadMode{replica.ReadLease, replica.ReadQuorum} {
		set := many(60)
		set.mode = mode
		proveAlone(t, set, func(st *cluster) {
			h, closes := st.leader(1), 0
			st.Drop = func(m *sim.Message) bool {
				if m.Request != nil && m.Request.Close != nil {
					closes++
				}
				return false
			}
			for _, pause := range []time.Duration{0, 10 * time.Second} { // active, then asleep
				st.Wait(pause)
				written := h.put("a", "1")
				st.Wait(time.Second)
				r := st.await(h.ask(worker.Request{Range: &kv.RangeRequest{Serializable: true}}))
				if st.must(r.Err); closes > 0 || r.Range.Revision < written {
					st.Failf("mode %v: %d requests to close, and it reads at %v, not %v", mode,
						closes, r.Range.Revision, written)
				}
			}
		})
	}
}
