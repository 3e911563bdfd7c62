package sim

import (
	"bytes"

	"github.com/miruvor/miruvor/internal/kv"
)

// lookAtStatus checks a node's status: its shards are those of the layout, no entry is
// applied before it is committed, and only leaders report the progress of other
// replicas.
func (c *observer) lookAtStatus(n *node) {
	for _, t := range n.threads {
		for _, st := range t.worker.Replicas().Status() {
			c.checkStatus(n, &st)
		}
	}
	c.root.saved.statuses++
}

func (c *observer) checkStatus(n *node, st *kv.ShardStatus) {
	want := kv.Range{}
	for _, s := range c.allShards() {
		if s.ID == st.ID {
			want = s.Range
		}
	}
	learning := st.Applied == 0 // it waits for its snapshot, and has no state yet
	switch {
	case c.cfg.Faults.Split > 0, c.cfg.Sizes.Split > 0, c.cfg.Faults.Merge > 0:
		// the map is behind, or the replica
	case !learning && (!bytes.Equal(st.Start, want.Start) || !bytes.Equal(st.End, want.End)):
		c.failf("%v: status of %v: range [%q, %q), want %v", n.id, st.ID, st.Start, st.End, want)
	case st.Applied > st.Commit:
		c.failf("%v: status of %v: %d applied, %d committed", n.id, st.ID, st.Applied, st.Commit)
	case len(st.Replicas) > 0 && st.Leader != n.id:
		c.failf("%v: status of %v: it tells of others, but %v leads", n.id, st.ID, st.Leader)
	}
}
