package repair

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// A copy on n1, n2 and n3 has its majority without n2 and n4. The map may know better.
func TestRecoverCopyThatMissedMove(t *testing.T) {
	for _, test := range []struct {
		name             string
		mapped, assigned []kv.NodeID
		listed           bool
	}{
		{"no move", []kv.NodeID{1, 2, 3}, []kv.NodeID{1, 2, 3}, false},
		{"moved to nodes that are left", []kv.NodeID{1, 2, 5}, []kv.NodeID{1, 2, 3}, false},
		{"moved to lost nodes", []kv.NodeID{1, 2, 4}, []kv.NodeID{1, 2, 3}, true},
		{"on its way to lost nodes", []kv.NodeID{1, 2, 4}, []kv.NodeID{1, 2, 4}, false},
	} {
		o := orphanage{lost: map[kv.NodeID]bool{2: true, 4: true}, known: placement.Map{
			System: placement.Shard{Epoch: 5},
			Shards: []placement.Shard{{ID: 1, Nodes: test.mapped}},
		}}
		d := &placement.Descriptor{Shard: 1, Nodes: test.assigned}
		if listed := o.hasMissedMoveToLost(d); listed != test.listed {
			t.Errorf("%s: listed %v", test.name, listed)
		}
	}
}
