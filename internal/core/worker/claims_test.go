package worker

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

func claimShard(
	t *testing.T, cs *Claims, e engine.Engine, id kv.ShardID, keys kv.Range,
) (*claim, error) {
	t.Helper()
	desc := placement.NewDescriptor(placement.Shard{ID: id, Range: keys, Nodes: []kv.NodeID{1}})
	spans, err := replica.SnapshotSpans(e, &desc)
	if err != nil {
		t.Fatal(err)
	}
	in, err := e.NewIngest(spans)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = in.Abort() })
	return cs.take(e, desc, in)
}

// A snapshot from before a split keeps that of the child out, and no other.
func TestClaimsRefuseOverlaps(t *testing.T) {
	for _, end := range []func(*claim) error{(*claim).Commit, (*claim).Abort} {
		cs, e := &Claims{}, memory.New()
		parent, err := claimShard(t, cs, e, 1, kv.Range{End: []byte("x")})
		if err != nil {
			t.Fatal(err)
		}
		child := kv.Range{Start: []byte("m"), End: []byte("x")}
		if _, err := claimShard(t, cs, e, 3, child); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("the child beside its parent: %v", err)
		}
		if _, err := claimShard(t, cs, e, 2, kv.Range{Start: []byte("x")}); err != nil {
			t.Errorf("a neighbor: %v", err)
		}
		if _, err := claimShard(t, cs, e, kv.SystemShard, kv.Range{}); err != nil {
			t.Errorf("the system shard: %v", err)
		}
		if err := end(parent); err != nil {
			t.Fatal(err)
		}
		if _, err := claimShard(t, cs, e, 3, child); err != nil {
			t.Errorf("the child afterwards: %v", err)
		}
	}
}

func TestSnapshotOverAShardIsNotInstalled(t *testing.T) {
	s := newScene(t, 1, alone)
	t.Cleanup(s.close)
	c, err := claimShard(t, &Claims{}, s.engine, 9, kv.Range{})
	s.must(err)
	if err := c.Commit(); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("it is installed: %v", err)
	}
}
