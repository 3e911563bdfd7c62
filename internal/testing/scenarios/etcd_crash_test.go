package scenarios

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// A member that died under load applied some entries twice, or not at all, since its
// applied index was not in the batch with the data of the entries. Here one node after
// the other loses its power, at another step each time, with an engine that kept some
// of its commits and with writes in flight everywhere.
func TestEtcd13766(t *testing.T) {
	proveAlone(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for n := range 30 {
			victim := st.nodes[n%3]
			if n%5 == 0 {
				victim.Flush()
			}
			victim.CrashAfter(1 + 2*n)
			for i := range 12 {
				key := fmt.Sprintf("%c%d", "az"[i%2], i%4)
				if h := st.nodes[i%3]; h.Serves() {
					h.ask(puts(key, fmt.Sprint(n, i)))
				}
				st.Round()
			}
			st.Wait(200 * time.Millisecond)
			victim.Crash()
			victim.Start()
			st.Wait(2 * time.Second)
		}
		st.agree()
		h, last := st.leader(1), uint64(0)
		for range 3 {
			h.put("a", "last")
			index, err := replica.AppliedIn(h.Engine(), 1)
			if st.must(err); index <= last {
				st.Failf("a write has left the applied index at %d", index)
			}
			last = index
		}
	}, mutant.LoseApplied, mutant.ApplyTwice)
}

// A single member answered a write before the sync. Here a single node loses its power
// at every step of a write.
func TestEtcd14370(t *testing.T) {
	prove(t, setting{nodes: 1}, func(st *cluster) {
		h := st.node(1)
		for n := range 60 {
			o := h.ask(puts("a", fmt.Sprint(n)))
			h.CrashAfter(1 + n%12)
			st.Settle()
			h.Crash()
			h.Start()
			st.Until("a leader", 10*time.Second, func() bool { return st.leaderOf(1) == h })
			if got := h.get("a"); o.reply != nil && got != fmt.Sprint(n) {
				st.Failf("%d was answered, and %q is left", n, got)
			}
		}
		st.agree()
	}, mutant.AckBeforeSync, mutant.AnswerBeforeCommit)
}

// A member derived its revision at the start from the keys that it found. If the keys
// of the last revisions were deleted and compacted, it started with a lower revision.
// Here a compaction removes everything of the last revisions, and the power fails
// meanwhile.
func TestEtcd17780(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		for n := range 6 {
			st.node(1).put("a", fmt.Sprint(n))
			st.node(2).put("z", fmt.Sprint(n))
			st.node(1).del("a")
			last := st.node(3).del("z")
			st.node(1).compact(last)
			st.Wait(time.Duration(n) * tick) // some nodes sweep, some have not begun
			for i, h := range st.nodes {
				if i%2 == n%2 {
					h.Flush()
				}
			}
			for _, h := range st.nodes {
				h.Crash()
			}
			for _, h := range st.nodes {
				h.Start()
			}
			st.Until("leaders", 20*time.Second, func() bool {
				return st.leaderOf(kv.SystemShard) != nil && st.leaderOf(1) != nil &&
					st.leaderOf(2) != nil
			})
			if rev := st.node(2).put("b", "1"); rev <= last {
				st.Failf("%v was answered, and then %v", last, rev)
			}
			st.node(3).expect("a", "") // a read has no lower revision, either
		}
		st.agree()
	}, mutant.ReuseRevision)
}
