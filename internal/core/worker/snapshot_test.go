package worker

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// TestOverlappingSnapshots: another worker has installed a shard with the same keys
// after a snapshot arrived. The node must not have both.
func TestOverlappingSnapshots(t *testing.T) {
	s := newScene(t, 1, alone)
	defer s.close()
	late := placement.NewDescriptor(placement.Shard{ID: 9, Nodes: []kv.NodeID{1}})
	head := &wire.SnapshotHeader{Shard: 9, Descriptor: late.Encode()}
	spans, err := SnapshotSpans(s.engine, head)
	s.must(err)
	in, err := s.engine.NewIngest(spans)
	s.must(err)
	if err := (&lastLook{in, s.engine, head}).Commit(); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("it is installed: %v", err)
	}
	s.must(in.Abort())
}
