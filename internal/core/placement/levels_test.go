package placement

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Nodes 1 and 2 have the replicas, node 3 has none, and node 4 has left.
func TestLowestLevel(t *testing.T) {
	type told = map[kv.NodeID]wire.Level
	const old, now = feature.Previous, feature.Current
	for name, c := range map[string]struct {
		told told
		// recorded is 0 for the first map.
		founding, recorded, want wire.Level
	}{
		"all are upgraded":              {told{2: now, 3: now}, old, old, now},
		"a replica is down":             {told{3: now}, old, old, old},
		"a replica has gone back":       {told{2: old, 3: now}, now, now, old},
		"the spare is down":             {told{2: now}, old, old, old},
		"the map has seen the upgrade":  {told{2: now}, old, now, now},
		"this release has founded":      {told{2: now}, now, 0, now},
		"the first release has founded": {told{2: now}, 0, 0, old},
	} {
		m, err := Layout{Nodes: []kv.NodeID{1, 2}, Shards: 1, Replicas: 2}.Build()
		if err != nil {
			t.Fatal(err)
		}
		if c.recorded != 0 {
			m.Nodes = []Node{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, State: NodeGone}}
			m.System.Epoch, m.System.Level = 2, c.recorded
		}
		c.told[1] = now
		l := Levels{Self: 1, Told: c.told, Founders: []kv.NodeID{1, 2, 3}, Founding: c.founding}
		if got := l.Lowest(&m); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
