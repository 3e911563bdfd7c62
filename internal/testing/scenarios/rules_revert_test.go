package scenarios

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/sim"
)

// revertAcross takes a snapshot of the third node, and makes a change. Then it restarts all nodes,
// the third from that snapshot, and returns the third.
func (st *cluster) revertAcross(change func()) *node {
	h := st.node(3)
	st.node(1).write(puts("a", "old", "z", "old"))
	st.Wait(2 * time.Second)
	old := h.copyDirectory()
	h.Start()
	st.Wait(5 * time.Second)
	change()
	for range 20 {
		st.node(1).write(puts("a", "new", "z", "new"))
	}
	st.Wait(2 * time.Second)
	for _, n := range st.nodes {
		n.Kill()
	}
	st.Messages = nil
	h.SetDirectory(old)
	for _, n := range st.nodes {
		n.Start()
	}
	return h
}

// mergeFully merges the shard that begins at a key, and waits until all nodes have deleted it.
func (st *cluster) mergeFully(at string) {
	source := st.node(1).Map().Locate([]byte(at)).ID
	st.merge(at)
	st.Until("the end of the merge", 30*time.Second, func() bool {
		isGone := true
		for _, h := range st.others() {
			h.Flush()
			isGone = isGone && h.Replica(source) == nil && !h.Map().PlansMerge()
		}
		return isGone
	})
}

// A node is reverted to before a merge. No node has the merged shard any more, so it can't take
// the keys again. It stops, and is sound after a rebuild.
func TestRevertAcrossAMergeStops(t *testing.T) {
	for name, change := range map[string]func(*cluster){
		"of old shards":    func(st *cluster) { st.mergeFully("m") },
		"of a new shard":   func(st *cluster) { st.splitAgain("t"); st.mergeFully("t") },
		"into a new shard": func(st *cluster) { st.splitAgain("c"); st.mergeFully("m") },
	} {
		t.Run(name, func(t *testing.T) {
			prove(t, setting{splitAt: []string{"m"}, health: true}, func(st *cluster) {
				h := st.revertAcross(func() { change(st) })
				st.Wait(30 * time.Second)
				st.expectFailed(h, "lacks writes that it has acknowledged")
				h.Wipe()
				h.Start()
				st.Until("the rebuild", time.Minute, st.Healthy)
				h.expect("z", "new")
			})
		})
	}
}

// splitAgain splits one of two shards at a key.
func (st *cluster) splitAgain(at string) {
	st.must(st.change(st.node(1).Map().PlanSplit([]byte(at))))
	st.Until("the split", 30*time.Second, func() bool { return len(st.node(1).Map().Shards) == 3 })
	st.Wait(2 * time.Second)
}

// A node that is reverted to before a split makes the split again.
func TestRevertAcrossASplitCatchesUp(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		h := st.revertAcross(func() { st.splitAgain("t") })
		st.Wait(30 * time.Second)
		st.node(1).Kill()
		st.Wait(5 * time.Second)
		h.write(puts("a", "last", "z", "last"))
	})
}

// A sound node waits for the keys of a merge for long, because its other replica hears nothing.
// The merge stays open meanwhile, and the node does not take itself for an old copy.
func TestLateMergeShowsNoOldCopy(t *testing.T) {
	prove(t, setting{splitAt: []string{"m"}}, func(st *cluster) {
		const source = kv.ShardID(2)
		h := st.node(3)
		st.Wait(2 * time.Second)
		st.Drop = func(m *sim.Message) bool {
			return m.To == h.ID && m.RaftOf(source) != nil &&
				h.Replica(source).Descriptor().IsFixed()
		}
		st.merge("m")
		st.Wait(30 * time.Second)
		if !h.Replica(1).WaitsForKeysOf(source) {
			st.Failf("%v does not wait for the keys", h.ID)
		}
		st.Heal()
		st.Until("one shard", 30*time.Second, st.mergedAll)
		st.agree()
	})
}

// All nodes have restarted while one shard has no majority, so none has caught up. Snapshots from
// that time are still known to be of different moments.
func TestRevertWithinAnOutageStops(t *testing.T) {
	prove(t, setting{splitAt: []string{"m", "zz"}, health: true}, func(st *cluster) {
		st.Wait(2 * time.Second)
		st.Drop = func(m *sim.Message) bool { return m.RaftOf(3) != nil }
		for _, h := range st.nodes {
			h.Kill()
			h.Start()
		}
		var reverts []func()
		for _, h := range st.others(st.node(1)) {
			old := h.copyDirectory()
			reverts = append(reverts, func() { h.SetDirectory(old) })
			h.Start()
			st.Wait(5 * time.Second)
			for range 20 {
				st.node(1).write(puts("a", "new", "z", "new"))
			}
		}
		st.Wait(2 * time.Second)
		for _, h := range st.nodes {
			h.Kill()
		}
		st.Messages = nil
		st.Heal()
		for _, revert := range reverts {
			revert()
		}
		for _, h := range st.nodes {
			h.Start()
		}
		st.Wait(30 * time.Second)
		for _, h := range st.others(st.node(1)) {
			st.expectFailed(h, "lacks writes that it has acknowledged")
		}
	})
}
