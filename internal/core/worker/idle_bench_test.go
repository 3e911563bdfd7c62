package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// BenchmarkIdleShards measures the cost of a put to one shard beside idle shards, and
// of a tick of all shards.
func BenchmarkIdleShards(b *testing.B) {
	for _, shards := range []int{2, 64, 1024} {
		begin := func(b *testing.B) *scene {
			s := newScene(b, 1, placement.Layout{
				Nodes: []kv.NodeID{1}, Shards: shards, Replicas: 1,
			})
			// The more shards there are, the later the last one becomes idle.
			for waited := 0; len(s.worker.replicas.ticked) > 1; waited++ {
				if waited == 300 {
					b.Fatalf("%d shards do not become idle", len(s.worker.replicas.ticked))
				}
				s.wait(time.Second)
			}
			return s
		}
		b.Run(fmt.Sprintf("put/shards=%d", shards), func(b *testing.B) {
			s := begin(b)
			defer s.close()
			for b.Loop() {
				s.submit(put("a"))
				s.events = s.events[:0]
			}
		})
		b.Run(fmt.Sprintf("tick/shards=%d", shards), func(b *testing.B) {
			s := begin(b)
			defer s.close()
			for b.Loop() {
				s.wait(50 * time.Millisecond)
			}
		})
	}
}
