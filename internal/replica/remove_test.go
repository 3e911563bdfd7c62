package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/engine/memory"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
)

// reclaiming counts the spans whose space it is asked to free.
type reclaiming struct {
	engine.Engine
	spans int
}

func (e *reclaiming) Reclaim(engine.Span, int64) { e.spans++ }

// The system shard has a range without bounds, but none of its keys.
func TestDeleteReclaimsOwnKeys(t *testing.T) {
	for shard, want := range map[kv.ShardID]int{kv.SystemShard: 0, 1: 1} {
		e := &reclaiming{Engine: memory.New()}
		desc := placement.NewDescriptor(placement.Shard{ID: shard, Nodes: []kv.NodeID{1}})
		if err := deleteState(e, &desc, desc.Range()); err != nil || e.spans != want {
			t.Errorf("%v: %d spans, %v", shard, e.spans, err)
		}
	}
}
