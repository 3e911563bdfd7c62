package placement

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// grownWorld returns a cluster with shards of these sizes in bytes.
func grownWorld(t testing.TB, sizes ...int64) (*world, []kv.StatusAnswer) {
	w := newWorld(t, 3, len(sizes))
	w.planner.SplitBytes = 100
	return w, w.measured(sizes)
}

// measured returns the reports with the sizes of the shards. Each shard can be split
// just after its start.
func (w *world) measured(sizes []int64) []kv.StatusAnswer {
	answers := w.reports()
	for i, s := range w.m.Shards {
		st := answers[0].Status.Shard(s.ID)
		st.Start, st.End = s.Range.Start, s.Range.End
		st.Bytes, st.Middle = sizes[i], append(slices.Clone(st.Start), 1)
	}
	return answers
}

// The largest of the shards that have grown is split.
func TestLargestShardIsSplit(t *testing.T) {
	for want, sizes := range map[kv.ShardID][]int64{
		0: {99, 5}, 1: {100, 5}, 3: {100, 99, 500, 400},
	} {
		w, answers := grownWorld(t, sizes...)
		next, grown := w.planner.Split(&w.m, NewReports(answers))
		if want == 0 {
			if grown != nil {
				t.Errorf("%v: split %+v", sizes, grown)
			}
			continue
		}
		if grown == nil || grown.Shard != want || next.Shard(want).Split == nil {
			t.Errorf("%v: split %+v, want %v", sizes, grown, want)
		}
	}
}

// No shard is split while the cluster is busy, or if it can't be split.
func TestNoSplitYet(t *testing.T) {
	type answers = []kv.StatusAnswer
	storage := func(a answers) *kv.StorageStatus { return &a[2].Status.Storage }
	for name, spoil := range map[string]func(w *world, a answers){
		"it is off":         func(w *world, _ answers) { w.planner.SplitBytes = 0 },
		"a node leaves":     func(w *world, _ answers) { w.m.Nodes[2].State = NodeLeaving },
		"a node is away":    func(_ *world, a answers) { a[2].Err = errors.New("down") },
		"a disk is slow":    func(_ *world, a answers) { storage(a).Slow = true },
		"a disk gets full":  func(_ *world, a answers) { storage(a).FreeBytes = 1<<28 + 10 },
		"the quota is near": func(_ *world, a answers) { storage(a).QuotaBytes = 10 },
		"there is an alarm": func(_ *world, a answers) { a[1].Status.Alarms = make([]kv.Alarm, 1) },
		"a copy is learning": func(_ *world, a answers) {
			a[0].Status.Shards[2].Replicas[1].Learner = true
		},
		"a copy is incomplete": func(_ *world, a answers) { a[1].Status.Shards[1].Joining = true },
		"a shard has no leader": func(_ *world, a answers) {
			a[0].Status.Shards[2].Replicas = nil
		},
		"one key has it all": func(_ *world, a answers) { a[0].Status.Shards[1].Middle = nil },
		"it was split since": func(_ *world, a answers) { a[0].Status.Shards[1].End = nil },
		"another is being split": func(w *world, _ answers) {
			next, err := w.m.PlanSplit([]byte{0xff})
			if err != nil {
				w.t.Fatal(err)
			}
			w.m = next
		},
	} {
		w, told := grownWorld(t, 500, 50)
		if _, grown := w.planner.Split(&w.m, NewReports(told)); grown == nil {
			t.Fatal("it is not split at all")
		}
		spoil(w, told)
		if _, grown := w.planner.Split(&w.m, NewReports(told)); grown != nil {
			t.Errorf("%s: split %+v", name, grown)
		}
	}
}

// A shard of 100 times SplitBytes is split until none is too large, one split at a
// time, and then the copies are spread.
func TestSplitsComeToRest(t *testing.T) {
	w := newWorld(t, 3, 1)
	w.join("")
	w.planner.SplitBytes = 100
	const total, unit = 10_000, 16
	splits := 0
	for ; splits < 1000; splits++ {
		w.rest(100)
		var sizes []int64
		for _, s := range w.m.Shards {
			sizes = append(sizes, int64(end(s.Range)-begin(s.Range))*total/(1<<unit))
		}
		answers := w.measured(sizes)
		for i := range answers[0].Status.Shards {
			if st := &answers[0].Status.Shards[i]; st.ID != kv.SystemShard {
				middle := (begin(w.m.Shard(st.ID).Range) + end(w.m.Shard(st.ID).Range)) / 2
				st.Middle = []byte{byte(middle >> 8), byte(middle)}
			}
		}
		next, grown := w.planner.Split(&w.m, NewReports(answers))
		if grown == nil {
			break
		}
		w.m = next.FinishSplit(grown.Shard, 1)
	}
	w.rest(100)
	if splits < total/100 || splits > 2*total/100 || len(w.m.Shards) != splits+1 {
		t.Errorf("%d splits, %d shards", splits, len(w.m.Shards))
	}
	if copies, _ := w.shares(); slices.Max(copies)-slices.Min(copies) > 1 {
		t.Errorf("the shares are %v", copies)
	}
}

// begin and end are the bounds of a range as numbers of two bytes.
func begin(r kv.Range) int { return number(r.Start, 0) }
func end(r kv.Range) int   { return number(r.End, 1<<16) }

func number(key []byte, none int) int {
	if len(key) == 0 {
		return none
	}
	return int(key[0])<<8 + int(key[1])
}

// Only the shards of a node that is down wait for it, and none once others have its copies.
func TestLostNodeHoldsUpOnlyItsShards(t *testing.T) {
	w := newWorld(t, 5, 5)
	w.planner.SplitBytes = 100
	w.rest(100)
	const lost = 5
	w.down[lost] = true
	splits := func(i int) bool {
		sizes := make([]int64, len(w.m.Shards))
		sizes[i] = 500
		_, grown := w.planner.Split(&w.m, NewReports(w.measured(sizes)))
		return grown != nil
	}
	for i, s := range w.m.Shards {
		if got := splits(i); got == slices.Contains(s.Nodes, lost) {
			t.Errorf("%v is on %v, and is split: %v", s.ID, s.Nodes, got)
		}
	}
	for range 40 {
		w.step(time.Minute)
	}
	for i, s := range w.m.Shards {
		if !splits(i) {
			t.Errorf("%v is on %v, and is not split", s.ID, s.Nodes)
		}
	}
	w.m.Shards[1].Grown = true
	small := NewReports(w.measured([]int64{1, 1, 1, 1, 1}))
	if _, shrunk := w.planner.Merge(&w.m, small); shrunk == nil {
		t.Error("small shards are not merged")
	}
}
