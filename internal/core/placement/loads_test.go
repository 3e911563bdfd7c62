package placement

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// busyWorld returns a cluster whose first shard is busy, and can be split.
func busyWorld(t *testing.T, nodes, shards int) *world {
	w := newWorld(t, nodes, shards)
	w.planner.SplitBytes, w.planner.SplitLoad = gibibyte, BusyLoad
	w.traffic = map[kv.ShardID]kv.Traffic{1: {Writes: BusyLoad, Middle: []byte{0, 5}}}
	return w
}

// look lets time pass, and returns the reports of small shards.
func (w *world) look(pause time.Duration) *Reports {
	w.now += wire.Instant(pause)
	r := NewReports(w.measured(slices.Repeat([]int64{mebibyte}, len(w.m.Shards))))
	w.planner.Look(w.now, &w.m, r)
	return r
}

// A busy shard is split only if another node can take some of its load.
func TestBusyShardIsSplit(t *testing.T) {
	for name, c := range map[string]struct {
		nodes, shards int
		change        func(w *world)
		split         bool
	}{
		"one shard, a node without a copy": {nodes: 4, shards: 1, split: true},
		"one shard on all nodes":           {nodes: 3, shards: 1},
		"the others are quiet":             {nodes: 3, shards: 3, split: true},
		"the others are busy": {nodes: 3, shards: 3, change: func(w *world) {
			w.traffic[2], w.traffic[3] = kv.Traffic{Writes: 3000}, kv.Traffic{Reads: 12_000}
		}},
		"the other is drained": {nodes: 4, shards: 1, change: func(w *world) {
			w.m.Nodes[3].State = NodeDrained
		}},
		"it is off": {nodes: 4, shards: 1, change: func(w *world) { w.planner.SplitLoad = 0 }},
		"too few requests": {nodes: 4, shards: 1, change: func(w *world) {
			w.traffic[1] = kv.Traffic{Reads: 3 * BusyLoad, Middle: []byte{0, 5}}
		}},
		"no key halves the load": {nodes: 4, shards: 1, change: func(w *world) {
			w.traffic[1] = kv.Traffic{Writes: BusyLoad}
		}},
	} {
		w := busyWorld(t, c.nodes, c.shards)
		if c.change != nil {
			c.change(w)
		}
		_, grown := w.planner.Split(&w.m, w.look(time.Second))
		if (grown != nil) != c.split || c.split && !slices.Equal(grown.At, []byte{0, 5}) {
			t.Errorf("%s: split %+v", name, grown)
		}
	}
}

// Small shards are merged only after ten minutes with little load.
func TestBusyShardsAreNotMerged(t *testing.T) {
	w := busyWorld(t, 4, 1)
	next, grown := w.planner.Split(&w.m, w.look(time.Second))
	if grown == nil {
		t.Fatal("it is not split")
	}
	w.m = next.FinishSplit(1, 1)
	w.traffic = map[kv.ShardID]kv.Traffic{2: {Writes: BusyLoad / 2}}
	for minute := range 40 {
		if minute == 30 {
			w.traffic[2] = kv.Traffic{Writes: BusyLoad / 10}
		}
		_, shrunk := w.planner.Merge(&w.m, w.look(time.Minute))
		if (shrunk != nil) != (minute == 39) {
			t.Fatalf("minute %d: merge %+v", minute, shrunk)
		}
	}
}

// carried returns the writes that each node applies, and the load that it leads.
func (w *world) carried() (applied, led []int64) {
	applied, led = make([]int64, len(w.m.Nodes)), make([]int64, len(w.m.Nodes))
	for _, s := range w.m.Shards {
		for _, id := range s.Nodes {
			applied[id-1] += w.traffic[s.ID].Writes
		}
		led[s.Nodes[0]-1] += w.traffic[s.ID].Load()
	}
	return applied, led
}

// Busy shards that are on the same nodes part, although all nodes have equally many.
func TestLoadIsSpread(t *testing.T) {
	w := newWorld(t, 6, 36)
	w.traffic = map[kv.ShardID]kv.Traffic{}
	for id := kv.ShardID(1); id <= 36; id += 6 {
		w.traffic[id] = kv.Traffic{Writes: 2000, Reads: 4000}
	}
	for range 60 {
		w.step(10 * time.Second)
	}
	applied, led := w.carried()
	copies, _ := w.shares()
	if slices.Max(applied) != 6000 || slices.Max(led) != 3000 ||
		slices.Max(copies)-slices.Min(copies) > 1 {
		t.Errorf("the nodes apply %v, lead %v, and have %v copies", applied, led, copies)
	}
}

// A burst of some seconds moves nothing.
func TestBurstMovesNothing(t *testing.T) {
	w := newWorld(t, 6, 36)
	w.step(time.Second)
	w.traffic = map[kv.ShardID]kv.Traffic{1: {Writes: 2000}, 7: {Writes: 2000}}
	moves := w.step(10 * time.Second)
	w.traffic = nil
	if moves = append(moves, w.step(10*time.Second)...); len(moves) > 0 {
		t.Errorf("moved: %v", moves)
	}
}

// With any sizes and loads the moves end, and hardly begin again when the load varies.
func TestLoadComesToRest(t *testing.T) {
	suite.SkipIfQuick(t)
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 2))
		w := newWorld(t, 4+rng.IntN(6), 5+rng.IntN(60))
		w.bytes, w.traffic = map[kv.ShardID]int64{}, map[kv.ShardID]kv.Traffic{}
		usual := make([]int64, len(w.m.Shards))
		for i, s := range w.m.Shards {
			w.bytes[s.ID], usual[i] = mebibyte<<rng.IntN(14), 1<<rng.IntN(14)
		}
		late := 0
		for step := range 240 {
			for i, s := range w.m.Shards {
				writes := usual[i] * int64(80+rng.IntN(41)) / 100
				w.traffic[s.ID] = kv.Traffic{Writes: writes, Reads: 2 * writes}
			}
			if moves := w.step(10 * time.Second); step >= 120 {
				late += len(moves)
			}
		}
		if late > 3 {
			t.Errorf("seed %d: %d moves after twenty minutes", seed, late)
		}
	}
}

// Shards that were split for their size are merged as soon as the load has ended.
func TestShrunkShardsWaitOnlyForQuiet(t *testing.T) {
	w := busyWorld(t, 3, 2)
	w.m.Shards[1].Grown = true
	if _, shrunk := w.planner.Merge(&w.m, w.look(time.Second)); shrunk != nil {
		t.Errorf("under load: merge %+v", shrunk)
	}
	w.traffic = nil
	if _, shrunk := w.planner.Merge(&w.m, w.look(time.Second)); shrunk == nil {
		t.Error("they are not merged")
	}
}

func TestSplitThatCutsTransactionsIsUndone(t *testing.T) {
	cut := kv.Traffic{Writes: 2000, Work: 5000, CutWork: 4000}
	few := kv.Traffic{Writes: 5000, Work: 6000, CutWork: 600}
	light := kv.Traffic{Writes: 100, Work: 100, CutWork: 100}
	busy := kv.Traffic{Writes: 50_000, Work: 50_000}
	for name, c := range map[string]struct {
		traffic []kv.Traffic
		change  func(w *world)
		merged  bool
	}{
		"both are cut":          {traffic: []kv.Traffic{cut, cut}, merged: true},
		"an idle shard between": {traffic: []kv.Traffic{cut, {}, cut}, merged: true},
		"a busy shard between":  {traffic: []kv.Traffic{cut, busy, cut}},
		"few are cut":           {traffic: []kv.Traffic{few, few}},
		"little load":           {traffic: []kv.Traffic{light, light}},
		"an operator's border": {
			traffic: []kv.Traffic{cut, {}, cut},
			change:  func(w *world) { w.m.Shards[2].Grown = false },
		},
		"too large": {
			traffic: []kv.Traffic{cut, cut}, change: func(w *world) { w.planner.SplitBytes /= 2 },
		},
	} {
		w := busyWorld(t, 4, len(c.traffic))
		w.planner.SplitBytes = 5 * mebibyte
		for i, traffic := range c.traffic {
			w.m.Shards[i].Grown, w.traffic[w.m.Shards[i].ID] = i > 0, traffic
		}
		if c.change != nil {
			c.change(w)
		}
		for seconds := 0; seconds <= 60; seconds += 10 {
			_, shrunk := w.planner.Merge(&w.m, w.look(10*time.Second))
			if (shrunk != nil) != (c.merged && seconds == 60) {
				t.Errorf("%s: merge %+v after %d s", name, shrunk, seconds)
			}
		}
	}
}

func TestUndoneSplitIsNotRepeatedSoon(t *testing.T) {
	w := busyWorld(t, 4, 2)
	puts, cut := w.traffic, kv.Traffic{Writes: 2000, Work: 5000, CutWork: 5000}
	w.m.Shards[1].Grown, w.traffic = true, map[kv.ShardID]kv.Traffic{1: cut, 2: cut}
	w.look(time.Second)
	next, shrunk := w.planner.Merge(&w.m, w.look(time.Minute))
	if shrunk == nil || !shrunk.Cut {
		t.Fatalf("merge %+v", shrunk)
	}
	next = next.FinishMerge(2)
	w.m, w.traffic = next.CloseMerge(2), puts
	for minute := 1; minute <= 10; minute++ {
		_, grown := w.planner.Split(&w.m, w.look(time.Minute))
		if (grown != nil) != (minute == 10) {
			t.Errorf("minute %d: split %+v", minute, grown)
		}
	}
}
