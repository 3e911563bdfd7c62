package placement

import (
	"errors"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// The first two neighbours that are small together are merged, unless an operator
// requested the border between them.
func TestSmallShardsAreMerged(t *testing.T) {
	for _, c := range []struct {
		sizes []int64
		grown []kv.ShardID
		want  kv.ShardID
	}{
		{[]int64{10, 14}, []kv.ShardID{2}, 2},
		{[]int64{10, 15}, []kv.ShardID{2}, 0},
		{[]int64{10, 14}, nil, 0},
		{[]int64{90, 1, 1, 1}, []kv.ShardID{2, 4}, 4},
		{[]int64{1, 0}, []kv.ShardID{2}, 0}, // one of them is not measured
	} {
		w, answers := grownWorld(t, c.sizes...)
		for _, id := range c.grown {
			w.m.Shard(id).Grown = true
		}
		next, shrunk := w.planner.Merge(&w.m, NewReports(answers))
		switch {
		case c.want == 0 && shrunk != nil, c.want != 0 && (shrunk == nil || shrunk.Shard != c.want):
			t.Errorf("%v: merge %+v, want %v", c.sizes, shrunk, c.want)
		case c.want == 0:
		case next.Shard(c.want).Merge.Into != shrunk.Into:
			t.Errorf("%v: the map has %+v", c.sizes, next.Shard(c.want).Merge)
		default:
			if _, again := w.planner.Merge(&next, NewReports(answers)); again != nil {
				t.Errorf("%v: another merge %+v at the same time", c.sizes, again)
			}
		}
	}
}

// The halves of a split are merged again once both have shrunk, and not before.
func TestSplitIsUndone(t *testing.T) {
	w, answers := grownWorld(t, 100)
	next, grown := w.planner.Split(&w.m, NewReports(answers))
	if grown == nil {
		t.Fatal("no split")
	}
	w.m = next.FinishSplit(grown.Shard, 1)
	w.rest(100)
	if _, shrunk := w.planner.Merge(&w.m, NewReports(w.measured([]int64{50, 50}))); shrunk != nil {
		t.Errorf("merge %+v", shrunk)
	}
	next, shrunk := w.planner.Merge(&w.m, NewReports(w.measured([]int64{4, 4})))
	if shrunk == nil {
		t.Fatal("no merge")
	}
	if m := next.FinishMerge(shrunk.Shard); len(m.Shards) != 1 || m.Validate() != nil {
		t.Errorf("%+v", m.Shards)
	}
}

// An operator asks for the border of an automatic split, while it is planned or afterwards. It
// then stays. Once its merge is planned, it is too late.
func TestRequestedBorderStays(t *testing.T) {
	w, answers := grownWorld(t, 100)
	planned, grown := w.planner.Split(&w.m, NewReports(answers))
	made := planned.FinishSplit(grown.Shard, 1)
	request := func(m *Map) *Map {
		next, err := m.RequestBorder(grown.At)
		if err != nil {
			t.Fatal(err)
		}
		return &next
	}
	for _, w.m = range []Map{request(&planned).FinishSplit(grown.Shard, 1), *request(&made)} {
		_, shrunk := w.planner.Merge(&w.m, NewReports(w.measured([]int64{4, 4})))
		if shrunk != nil || request(&w.m).Version() != w.m.Version() {
			t.Errorf("merge %+v of %+v", shrunk, w.m.Shards)
		}
	}
	w.m = made
	merging, _ := w.planner.Merge(&w.m, NewReports(w.measured([]int64{4, 4})))
	calledOff := request(&merging)
	s := calledOff.Locate(grown.At)
	if s.Merge.Number != merging.Version() || request(calledOff).Version() != calledOff.Version() {
		t.Errorf("the merge is called off as %+v", s.Merge)
	}
	w.m = calledOff.RetryMerge(s.ID)
	_, shrunk := w.planner.Merge(&w.m, NewReports(w.measured([]int64{4, 4})))
	if shrunk != nil || w.m.PlansMerge() {
		t.Errorf("after it was called off: merge %+v of %+v", shrunk, w.m.Shards)
	}
}

// A merge copies the second shard to the nodes of the first, so these need room for it.
func TestMergeNeedsRoom(t *testing.T) {
	w := newWorld(t, 4, 2)
	w.planner.SplitBytes = 100
	first, second := &w.m.Shards[0], &w.m.Shards[1]
	first.Nodes, second.Nodes, second.Grown = []kv.NodeID{1, 2, 3}, []kv.NodeID{1, 2, 4}, true
	for _, c := range []struct {
		node       kv.NodeID
		quota      int64
		hand, auto bool
	}{
		{3, 100, true, true},
		{3, 65, true, false}, // it would be too full for balance
		{3, 55, false, false},
		{4, 55, true, true}, // it has its copy already
	} {
		answers := w.measured([]int64{10, 10})
		answers[c.node-1].Status.Storage = kv.StorageStatus{
			Bytes: 60, InUseBytes: 50, QuotaBytes: c.quota,
		}
		r := NewReports(answers)
		if err := w.m.checkMergeRoom(second, r); errors.Is(err, kv.ErrNoSpace) == c.hand {
			t.Errorf("%+v: by hand: %v", c, err)
		}
		if _, shrunk := w.planner.Merge(&w.m, r); (shrunk != nil) != c.auto {
			t.Errorf("%+v: merge %+v", c, shrunk)
		}
	}
}
