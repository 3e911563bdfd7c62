package replica

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// interleavedEngine calls before ahead of each Get, also of those of its snapshots.
type interleavedEngine struct {
	engine.Engine
	before func()
}

func (e interleavedEngine) Get(key []byte) ([]byte, error) {
	e.before()
	return e.Engine.Get(key)
}

func (e interleavedEngine) NewSnapshot() engine.Snapshot {
	return interleavedSnapshot{e.Engine.NewSnapshot(), e.before}
}

type interleavedSnapshot struct {
	engine.Snapshot
	before func()
}

func (s interleavedSnapshot) Get(key []byte) ([]byte, error) {
	s.before()
	return s.Snapshot.Get(key)
}

// The log's goroutine installs the snapshot of a shard that has taken the keys of another, while
// the worker deletes that one.
func TestOverlappingWhileSourceIsDeleted(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 2, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	target, source := placement.NewDescriptor(m.Shards[0]), placement.NewDescriptor(m.Shards[1])
	target.Merge = &placement.Merging{Number: 5, With: source.Shard}
	source.Merge = &placement.Merging{Number: 5, With: target.Shard, Gives: true, Done: true}
	merged := target.Take(&source)
	for at := range 12 {
		e := memory.New()
		b := e.NewBatch()
		if err := errors.Join(Bootstrap(b, target), Bootstrap(b, source), b.Commit()); err != nil {
			t.Fatal(err)
		}
		reads := 0
		deletes := func() {
			if reads++; reads == 1+at {
				if err := DeleteMerged(e, source.Shard); err != nil {
					t.Fatal(err)
				}
			}
		}
		other, err := Overlapping(interleavedEngine{e, deletes}, &merged)
		if other != 0 || err != nil {
			t.Errorf("deleted before the read %d: %v, %v", 1+at, other, err)
		}
	}
}

// Workers read the state of each other's shards: for a vote after a split, and for a merge.
func TestStateOfShardThatIsDeleted(t *testing.T) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}.Build()
	if err != nil {
		t.Fatal(err)
	}
	desc := placement.NewDescriptor(m.Shards[0])
	for at := range 3 {
		e := memory.New()
		b := e.NewBatch()
		if err := errors.Join(Bootstrap(b, desc), b.Commit()); err != nil {
			t.Fatal(err)
		}
		reads := 0
		deletes := func() {
			if reads++; reads == 1+at {
				if err := Delete(e, desc.Shard); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, _, err := Keys(interleavedEngine{e, deletes}, desc.Shard); err != nil {
			t.Errorf("deleted before the read %d: %v", 1+at, err)
		}
	}
}
