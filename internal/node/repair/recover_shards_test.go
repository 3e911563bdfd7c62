package repair

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/recovery"
	"github.com/miruvor/miruvor/internal/core/replica"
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

// Shard 1 is on n1, n2 and n3, and keeps its majority without n3 and n4.
func TestRecoverRefusesWhatNeedsAPlan(t *testing.T) {
	for want, change := range map[string]func(*replica.Replayed){
		"<nil>":   func(r *replica.Replayed) { r.Fence = 5 },
		"tenants": func(r *replica.Replayed) { r.Fence = 6 },
		"a merge": func(r *replica.Replayed) { r.Merge = &placement.Merging{Number: 6} },
		"a split": func(r *replica.Replayed) { r.Prepared = &placement.Split{Child: 2} },
		"voters":  func(r *replica.Replayed) { r.Replicas[3].Learner = false },
	} {
		o := orphanage{lost: map[kv.NodeID]bool{3: true, 4: true}, known: placement.Map{
			System: placement.Shard{Epoch: 5, Nodes: []kv.NodeID{1, 3, 4}},
			Shards: []placement.Shard{{ID: 1}},
		}}
		var r replica.Replayed
		r.Shard, o.WithMajority = 1, []kv.ShardID{1}
		r.Replicas = []placement.Replica{{Node: 1}, {Node: 2}, {Node: 3}, {Node: 4, Learner: true}}
		change(&r)
		err := o.checkLogs(&recovery.Report{Replicas: []replica.Replayed{r}})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
