package verdict

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// Each letter is a node with a copy: it runs, is down, or was taken as lost.
func TestNeedsRecovery(t *testing.T) {
	for nodes, want := range map[string]bool{
		"rdd": false, "rdl": false, "rll": true, "rrrll": true, "rdlll": true, "rddll": false,
	} {
		var view Summary
		var shard Shard
		for i, state := range nodes {
			n := Node{ID: kv.NodeID(i + 1), Condition: StateDown}
			if n.DeclaredLost = state == 'l'; state == 'r' {
				n.Condition = StateReady
			}
			view.Nodes = append(view.Nodes, n)
			shard.Replicas = append(shard.Replicas, Replica{Node: n.ID})
		}
		if got := view.needsRecovery(&shard); got != want {
			t.Errorf("%s: %v, want %v", nodes, got, want)
		}
	}
}
