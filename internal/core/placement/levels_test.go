package placement

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Nodes 1 and 2 have the replicas, node 3 has none, and node 4 has left. All began at level 19.
func TestSupport(t *testing.T) {
	type told = map[kv.NodeID]wire.Level
	for name, c := range map[string]struct {
		told     told
		recorded wire.Level // 0 for the first map
		want     feature.Support
	}{
		"all are upgraded":          {told{2: 22, 3: 22}, 21, feature.All(22)},
		"a replica is down":         {told{3: 22}, 21, feature.Support{22, 21, 21, 21}},
		"a replica has gone back":   {told{2: 21, 3: 22}, 22, feature.Support{22, 21, 21, 21}},
		"the spare is old":          {told{2: 22, 3: 21}, 21, feature.Support{22, 22, 21, 21}},
		"the spare is down":         {told{2: 22}, 21, feature.Support{22, 22, 22, 21}},
		"the same in the first map": {told{2: 22}, 0, feature.Support{22, 22, 19, 19}},
	} {
		m, err := Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 2}.Build()
		if err != nil {
			t.Fatal(err)
		}
		if m.System.Level = c.recorded; c.recorded != 0 {
			m.Nodes = []Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, State: NodeGone}}
			m.System.Epoch++
		}
		c.told[1] = 22
		l := Levels{Self: 1, Told: c.told, Founders: []kv.NodeID{1, 2, 3}, Founding: 19}
		if got := l.Support(&m); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
