package scenarios

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
)

// A compaction at the revision of a deletion removed the tombstone, so that a watch
// from that revision, which is allowed, never got the deletion.
func TestEtcd18089(t *testing.T) {
	prove(t, setting{}, func(st *cluster) {
		st.node(1).put("a", "1")
		rev := st.node(1).del("a")
		last := st.node(1).put("b", "1")
		st.node(1).compact(rev)
		st.Wait(2 * time.Second) // all nodes have swept
		for _, h := range st.nodes {
			h.watch(everything, rev).hears(last, fmt.Sprintf("%v -a, %v b=1", rev, last))
			e := h.listen(everything, rev-1)
			st.Until("the end of a watch below the floor", 10*time.Second, func() bool {
				return e.compacted != 0 || e.err != nil
			})
		}
		st.agree()
	}, mutant.SweepReadable)
}

// The same, if the watch began during the compaction. Here watches from the compacted
// revision begin at every step of it, on all nodes, slow ones too, and the revision has
// deletions in two shards.
func TestEtcd19179(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		var all []string
		for i := range 20 {
			key := fmt.Sprintf("%c%02d", "az"[i%2], i)
			all = append(all, key, "1")
			for range 3 {
				st.nodes[i%3].put(key, "0")
			}
		}
		st.node(1).write(puts(all...))
		wipe := puts()
		var want []string
		for i := 0; i < len(all); i += 2 {
			wipe.Txn.Success = append(wipe.Txn.Success, deletes(all[i]).Txn.Success...)
			want = append(want, "-"+all[i])
		}
		rev := st.node(1).write(wipe)
		last := st.node(2).put("a", "2")
		st.node(3).put("y", "2")
		for i := range want {
			want[i] = fmt.Sprintf("%v %s", rev, want[i])
		}
		o := st.node(1).ask(compacts(rev))
		var watchers []*watcher
		for i := range 40 {
			st.Round()
			watchers = append(watchers, st.nodes[i%3].listen(everything, rev))
			if i%4 == 0 {
				watchers[i].paused = true
			}
			if i > 20 {
				st.Wait(tick)
			}
		}
		if r := st.await(o); r.Err != nil {
			st.Failf("the compaction: %w", r.Err)
		}
		for _, e := range watchers {
			e.paused = false
			e.take()
			e.hears(last+1, strings.Join(want, ", ")+fmt.Sprintf(", %v a=2, %v y=2", last, last+1))
		}
		st.agree()
	}, mutant.SweepReadable)
}

// A transaction wrote a key, and read at a revision that only some members had
// compacted. Only the other members applied the write. Here one node does not know of
// the compaction.
func TestEtcd18667(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		st.node(1).put("a", "1")
		rev := st.node(1).put("a", "2")
		st.isolate(st.node(3))
		st.Until("leaders without the third node", 10*time.Second, func() bool {
			for _, s := range st.Shards() {
				if l := st.leaderOf(s.ID); l == nil || l.ID == 3 {
					return false
				}
			}
			return true
		})
		st.node(1).compact(rev)
		read := gets("a").Range
		read.Revision = rev - 1
		for _, key := range []string{"b", "z"} { // also in another shard
			req := puts(key, "1")
			req.Txn.Success = append(req.Txn.Success, kv.Op{Range: read})
			if r := st.await(st.node(1).ask(req)); !errors.Is(r.Err, kv.ErrCompacted) {
				st.Failf("the transaction ends with %v, %+v", r.Err, r.Txn)
			}
		}
		st.Heal()
		st.Until("all nodes to be level", 20*time.Second, st.Healthy)
		for _, h := range st.nodes {
			h.expect("b", "")
			h.expect("z", "")
		}
		st.agree()
	})
}
