package placement

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// A copy may return for its size once the cluster has changed, and not after mere time or noise.
func TestCopyReturnsAfterChange(t *testing.T) {
	grow := func(percent int64) func(*world) {
		return func(w *world) {
			for id := range w.bytes {
				w.bytes[id] += w.bytes[id] * percent / 100
			}
		}
	}
	for name, test := range map[string]struct {
		change func(*world)
		may    bool
	}{
		"noise":          {grow(5), false},
		"growth":         {grow(20), true},
		"deletes":        {grow(-20), true},
		"a node is down": {func(w *world) { w.down[4] = true }, false},
		"a node joins":   {func(w *world) { w.join("") }, true},
		"a node is full": {func(w *world) { w.disks[2] = &disk{size: 6} }, true},
	} {
		w := diskWorld(t, 8, 1)
		first := w.step(time.Second)[0]
		w.rest(20)
		test.change(w)
		w.step(24 * time.Hour)
		if may := !w.planner.sizes.hasLeft(first.Shard, first.From); may != test.may {
			t.Errorf("%s: the copy may return: %v", name, may)
		}
	}
}

// A node whose copies were moved away by hand gets its share again.
func TestEmptiedNodeIsFilledAgain(t *testing.T) {
	w := diskWorld(t, 8, 1)
	w.rest(20)
	for i := range w.m.Shards {
		w.m.Shards[i].Nodes = []kv.NodeID{2, 3, 4}
	}
	w.rest(20)
	w.now += handPause
	w.mustRestAt(1, 6)
}

// Empty shards count too, so it is a change if there are fewer.
func TestCopyReturnsAfterMergeOfEmptyShards(t *testing.T) {
	w := newWorld(t, 3, 8)
	w.join("")
	first := w.step(time.Second)[0]
	w.m.Shards = w.m.Shards[:7]
	w.m.Shards[6].Range.End = nil
	if w.planner.Look(w.now, &w.m, w.told()); w.planner.sizes.hasLeft(first.Shard, first.From) {
		t.Error("the copy may not return")
	}
}
