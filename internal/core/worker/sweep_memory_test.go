package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestSweepsShareTheirMemory: each shard alone would take a third of it, and they sweep
// in any order.
func TestSweepsShareTheirMemory(t *testing.T) {
	suite.SkipIfQuick(t)
	const shards, keyBytes = 5, 2000
	layout := placement.Layout{Nodes: []kv.NodeID{1}, Shards: shards, Replicas: 1}
	for i := 1; i < shards; i++ {
		layout.SplitAt = append(layout.SplitAt, []byte{byte('a' + i)})
	}
	s := newScene(t, 1, layout)
	defer s.close()
	s.wait(time.Second)
	for i := range shards {
		s.submit(put(string(rune('a' + i))))
		writes := make([]mvcc.Write, sweepWindowsBytes/3/keyBytes)
		for j := range writes {
			key := fmt.Appendf(nil, "%c%0*d", 'a'+i, keyBytes, j)
			writes[j] = mvcc.Write{Key: key, Create: 1, Version: 1}
		}
		b := s.engine.NewBatch()
		s.must(mvcc.Apply(b, nil, kv.ShardID(i+1), 1, writes))
		s.must(b.Commit())
	}
	s.submit(compactAt(s.worker.Load().Oracle.Last))
	most, held := 0, 0
	for tick := range 60 {
		s.worker.replicas.touch(kv.ShardID(1 + tick%shards))
		s.wait(50 * time.Millisecond)
		held = 0
		for i := range kv.ShardID(shards) {
			held += s.worker.Replica(i + 1).Compaction().WindowBytes()
		}
		most = max(most, held)
	}
	if most < sweepWindowsBytes/2 || most > sweepWindowsBytes {
		t.Errorf("the windows took up to %d bytes", most)
	}
	if sum := s.worker.replicas.schedule.background.windows.sum; held != 0 || sum != 0 {
		t.Errorf("in the end they take %d bytes, and %d are counted", held, sum)
	}
}
