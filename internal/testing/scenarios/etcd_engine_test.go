package scenarios

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// fill writes enough for several files in the engines, and some in a snapshot, and
// deletes a third of it.
func (st *cluster) fill(h *node, n int) kv.Revision {
	var pairs []string
	for i := range 60 {
		v := strings.Repeat(fmt.Sprint(i%10), 8<<10) + fmt.Sprint(n)
		pairs = append(pairs, fmt.Sprintf("f%02d", i), v)
	}
	for range 2 {
		h.write(puts(pairs...))
	}
	third := kv.Range{Start: []byte("f"), End: []byte("f20")}
	return h.write(worker.Request{Txn: &kv.TxnRequest{Success: []kv.Op{
		{Delete: &kv.DeleteRequest{Range: third}},
	}}})
}

// engineRounds returns how often to repeat a scenario on Pebble: once in the quick suite.
func engineRounds(n int) int { return suite.Size(1, n) }

// A member that died while it defragmented came back with data that did not fit its
// applied index. Miruvor has no such command, but frees space all the time. So power is
// lost meanwhile, on the engine of a real node, with concurrent writes, compactions and
// flushes.
func TestEtcd14685(t *testing.T) {
	prove(t, setting{nodes: 1, pebble: true}, func(st *cluster) {
		h := st.node(1)
		for n := range engineRounds(4) {
			last := st.fill(h, n)
			h.compact(last)
			if n%2 == 0 {
				h.Flush()
			}
			st.Wait(time.Duration(n) * 20 * time.Millisecond)
			for i := range 5 {
				h.ask(puts("a", fmt.Sprint(n, i)))
				st.Round()
			}
			h.Crash()
			h.Start()
			st.Until("a leader", 10*time.Second, func() bool { return st.leaderOf(1) == h })
			if got := h.get("f45"); !strings.HasSuffix(got, fmt.Sprint(n)) {
				st.Failf("f45 ends with %.20q", got)
			}
			h.expect("f15", "")
			st.must(h.Engine().Check())
		}
		st.agree()
	}, mutant.ApplyTwice)
}

// A member that applied a snapshot while it was being defragmented mixed the pages of
// two databases. Here nodes restore large snapshots while the engine frees space and
// merges files, and old revisions are read; then the nodes restart.
func TestEtcd20271(t *testing.T) {
	prove(t, setting{bounds: keepFew, pebble: true}, func(st *cluster) {
		h := st.node(3)
		for n := range engineRounds(2) {
			before := st.fill(st.node(1), n)
			h.compact(before)
			all := st.all(h)
			view := h.Engine().NewSnapshot() // as a snapshot stream or a backup does
			old := h.pairsOf(view, st.Shards()[1])
			st.leaveBehind(h, 5)
			last := st.fill(st.others(h)[0], n+10)
			st.others(h)[0].compact(last)
			st.others(h)[0].Flush()
			st.others(h)[1].Flush()
			st.Heal()
			st.Until("all nodes to be level", 30*time.Second, st.Healthy)
			if now := h.pairsOf(view, st.Shards()[1]); !equal(now, old) {
				st.Failf("what was frozen before the snapshot has changed")
			}
			st.must(view.Close())
			if after := st.all(h); after == all {
				st.Failf("nothing has changed on %v", h.ID)
			}
			st.must(h.Engine().Check())
			h.Crash()
			h.Start()
			st.Until("all nodes to be level", 30*time.Second, st.Healthy)
		}
		st.agree()
	})
}

// all returns the result of a serializable read of all keys.
func (st *cluster) all(h *node) string {
	req := gets()
	req.Range.Serializable = true
	r := st.await(h.ask(req))
	if r.Err != nil {
		st.Failf("a local read on %v: %w", h.ID, r.Err)
	}
	var text strings.Builder
	for _, p := range r.Range.KVs {
		fmt.Fprintf(&text, "%s=%s ", p.Key, p.Value)
	}
	return text.String()
}
