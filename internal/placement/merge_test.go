package placement

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestMerge: a shard is merged into the one before it, and its ID leads there.
func TestMerge(t *testing.T) {
	first := build(t, 3, 3, 3, "g", "p")
	m, err := first.PlanMerge([]byte("p"))
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{"g", "p"} {
		if _, err := m.PlanMerge([]byte(at)); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("another merge at %q: %v", at, err)
		}
	}
	if _, err := m.PlanSplit([]byte("r")); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("a split amid a merge: %v", err)
	}
	m = m.RetryMerge(3)
	if m.MergeInto(m.Shard(2)) != m.Version() {
		t.Errorf("the second try has number %d, not %d", m.MergeInto(m.Shard(2)), m.Version())
	}
	m = m.FinishMerge(3)
	if err := m.Validate(); err != nil || len(m.Shards) != 2 || m.Locate([]byte("z")).ID != 2 {
		t.Errorf("afterwards: %v, %v", m, err)
	}
	if _, err := m.PlanSplit([]byte("r")); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("a split before all replicas have the keys: %v", err)
	}
	m = m.CloseMerge(3)
	if m, err = m.PlanMerge([]byte("g")); err != nil {
		t.Fatal(err)
	}
	m = m.FinishMerge(2)
	m = m.CloseMerge(2)
	if m.Successor(3) != 1 || m.Oracle() != kv.SystemShard {
		t.Errorf("shard 3 is part of %v, revisions come from %v", m.Successor(3), m.Oracle())
	}
	if got := fmt.Sprint(m.WithChildren([]kv.ShardID{3}, 0)); got != "[s1]" {
		t.Errorf("a lease of shard 3 has keys in %s", got)
	}
	if m, err = m.PlanSplit([]byte("p")); err != nil || m.Shards[0].Split.Child != 4 {
		t.Errorf("the next shard is %v, %v: an ID is used again", m.Shards[0].Split, err)
	}
}

// TestMergeRefused: the first shard can't be merged, nor can a key at which no shard
// begins.
func TestMergeRefused(t *testing.T) {
	m := build(t, 3, 2, 3, "g")
	for _, at := range []string{"", "a", "h"} {
		if _, err := m.PlanMerge([]byte(at)); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("merge at %q: %v", at, err)
		}
	}
}
