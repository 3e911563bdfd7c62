package placement

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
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
	if _, err := m.PlanSplit([]byte("r")); !errors.Is(err, kv.ErrConflict) ||
		!strings.Contains(err.Error(), "shard 2 is finishing a merge") {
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

// mergeWaits returns a cluster whose shard 2 is to be merged while n3 is down. Two nodes are spare.
func mergeWaits(t *testing.T) *world {
	w := spareWorld(t, 3, 2)
	w.down[3] = true
	next, err := w.m.PlanMerge(w.m.Shards[1].Range.Start)
	if err != nil {
		t.Fatal(err)
	}
	w.m = next
	return w
}

// mustBeTogether checks that n3 was replaced by the same node in both shards of the merge.
func mustBeTogether(t *testing.T, what string, m *Map) {
	t.Helper()
	if !slices.Equal(m.Shards[0].Nodes, m.Shards[1].Nodes) || len(placedOn(m, 3)) > 0 {
		t.Errorf("%s: %s", what, placed(m))
	}
}

// A shard that is to be merged moves only with the one that takes its keys.
func TestSourceFollowsTarget(t *testing.T) {
	w := mergeWaits(t)
	_, _, err := w.m.MoveCopy(Move{Shard: 2, From: 3, To: 4}, w.told())
	if !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("it is moved by itself: %v", err)
	}
	w.moveByHand(1, 3, 4)
	mustBeTogether(t, "by hand", &w.m)

	w = mergeWaits(t)
	next, err := w.m.Leave(3, w.told())
	if err != nil {
		t.Fatal(err)
	}
	mustBeTogether(t, "removed", &next)

	for range 40 {
		w.step(time.Minute)
	}
	mustBeTogether(t, "lost", &w.m)
}

// A stored map may have the source on a node that will never get it. That node takes other copies.
func TestSourceElsewhereBlocksNothing(t *testing.T) {
	w := mergeWaits(t)
	w.down[5] = true
	r := w.told()
	w.m.Shards[1].Nodes = []kv.NodeID{1, 2, 4}
	if _, _, err := w.m.MoveCopy(Move{Shard: 1, From: 3, To: 4}, r); err != nil {
		t.Errorf("by hand: %v", err)
	}
	for range 40 {
		w.now += wire.Instant(time.Minute)
		w.planner.Look(w.now, &w.m, r)
	}
	if _, moves := w.planner.Next(w.now, &w.m, r); len(moves) == 0 || !moves[0].Lost {
		t.Errorf("n3 is not replaced: %v", moves)
	}
}

func TestParentOfMergedShard(t *testing.T) {
	m := Map{Shards: []Shard{{ID: 1}, {ID: 3, Parent: 2}}}
	m.System.Merged = []Merged{{ID: 2, Into: 1, Parent: 1}}
	for id, want := range []kv.ShardID{0, 0, 1, 2, 0} {
		if got := m.ParentOf(kv.ShardID(id)); got != want {
			t.Errorf("shard %d is of %v, want %v", id, got, want)
		}
	}
}
