package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/sim"
)

// sleepers returns a node that does not have the oracle, and its shards, which sleep. The
// first key of each has the value "old".
func (st *cluster) sleepers() (*node, []placement.Shard) {
	l := st.others(st.leader(kv.SystemShard))[0]
	var shards []placement.Shard
	for _, s := range st.Shards() {
		if st.leader(s.ID) == l && len(s.Range.Start) > 0 {
			l.put(string(s.Range.Start), "old")
			shards = append(shards, s)
		}
	}
	st.asleep()
	st.Wait(3 * time.Second) // all that was promised before the sleep has run out
	return l, shards
}

// silence loses all that the shards of keys on a node and their other replicas tell each
// other. The node still reaches the oracle, so only the leader lease keeps it from reading.
func (st *cluster) silence(h *node) {
	st.Drop = func(m *sim.Message) bool {
		return (m.From == h.ID || m.To == h.ID) &&
			(m.Heartbeats != nil || m.Raft != nil && m.Raft.Shard != kv.SystemShard)
	}
}

// awaitSuccessor waits until one of the shards has another leader than old, and returns that
// leader and the shard's first key.
func (st *cluster) awaitSuccessor(old *node, shards []placement.Shard) (next *node, key string) {
	st.Until("another leader", 5*time.Second, func() bool {
		for _, s := range shards {
			if next, key = st.leaderOf(s.ID), string(s.Range.Start); next != nil && next != old {
				return true
			}
		}
		return false
	})
	return next, key
}

// Followers that wake keep the promise that their bundle gave for them. Otherwise they would
// elect a leader while the old one holds its lease, and answers reads.
func TestWokenFollowerKeepsPromise(t *testing.T) {
	prove(t, many(60), func(st *cluster) {
		old, shards := st.sleepers()
		st.silence(old)
		wakes := gets()
		wakes.Range.Serializable = true
		st.others(old)[0].ask(wakes)

		next, key := st.awaitSuccessor(old, shards)
		next.put(key, "new")
		o := old.ask(gets(key))
		st.Settle()
		st.Heal()
		if r := st.await(o); r.Err != nil {
			st.Failf("a read on the old leader: %w", r.Err)
		} else if got := value(r.Range); got != "new" {
			st.Failf("the old leader tells %q after a write of \"new\"", got)
		}
		st.agree()
	}, mutant.SleepForgetsPromise)
}

// Sleeping leaders that get no answers stop closing revisions before their leases end.
// Otherwise they would close those at which their successors write.
func TestUnansweredLeaderClosesNothing(t *testing.T) {
	prove(t, many(60), func(st *cluster) {
		old, shards := st.sleepers()
		st.silence(old)
		next, key := st.awaitSuccessor(old, shards)
		rev := next.put(key, "new")
		st.Wait(500 * time.Millisecond) // the system shard tells the old leader of rev

		local := gets(key)
		local.Range.Serializable = true
		r := st.await(old.ask(local))
		st.must(r.Err)
		if got := value(r.Range); r.Range.Revision >= rev && got != "new" {
			st.Failf("the old leader tells %q at %v, but \"new\" was written at %v", got,
				r.Range.Revision, rev)
		}
		st.agree()
	}, mutant.SleepWithoutAnswers)
}
