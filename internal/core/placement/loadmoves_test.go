package placement

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// loadedWorld is a random cluster whose load a test changes.
type loadedWorld struct {
	*world
	seed uint64
	rng  *rand.Rand
}

// eachLoadedWorld runs a test on balanced clusters without load. They have shards of one size, of
// similar sizes or of any; some have zones, and some a small disk.
func eachLoadedWorld(t *testing.T, test func(w *loadedWorld)) {
	for seed := range uint64(150) {
		rng := rand.New(rand.NewPCG(seed, 3))
		w := &loadedWorld{newWorld(t, 4+rng.IntN(6), 2+rng.IntN(6<<rng.IntN(4))), seed, rng}
		w.bytes = map[kv.ShardID]int64{}
		for _, s := range w.m.Shards {
			w.bytes[s.ID] = []int64{
				mebibyte, gibibyte + rng.Int64N(gibibyte), mebibyte << rng.IntN(14),
			}[seed%3]
		}
		if seed%4 == 0 {
			for _, n := range w.m.Nodes {
				w.zones[n.ID] = string(rune('a' + rng.IntN(4)))
			}
		}
		if seed%5 == 0 {
			size := 1 + w.stored()[1]/gibibyte
			w.disks = map[kv.NodeID]*disk{2: {size: size, quota: true}}
		}
		w.rest(1000)
		test(w)
	}
}

// shiftLoad gives a third of the shards a new load, and the others none.
func (w *loadedWorld) shiftLoad() {
	w.traffic = map[kv.ShardID]kv.Traffic{}
	for _, s := range w.m.Shards {
		if w.rng.IntN(3) == 0 {
			w.traffic[s.ID] = kv.Traffic{Writes: 500 + w.rng.Int64N(2*BusyLoad)}
		}
	}
}

// run lets time pass, and returns the moves of copies.
func (w *loadedWorld) run(d time.Duration) (moves []Move) {
	for range d / (10 * time.Second) {
		moves = append(moves, w.step(10*time.Second)...)
	}
	return slices.DeleteFunc(moves, func(mv Move) bool { return mv.To == 0 })
}

// mustNotReturn checks that no copy goes to a node that it has left.
func (w *loadedWorld) mustNotReturn(moves []Move) {
	w.t.Helper()
	for i, mv := range moves {
		if slices.ContainsFunc(moves[:i], func(earlier Move) bool {
			return earlier.Shard == mv.Shard && earlier.From == mv.To
		}) {
			w.t.Errorf("seed %d: %v returns to %v: %v", w.seed, mv.Shard, mv.To, moves[:i+1])
			return
		}
	}
}

// No copy moves once the load has ended, however long it has lasted.
func TestEndedLoadMovesNothing(t *testing.T) {
	suite.SkipIfQuick(t)
	eachLoadedWorld(t, func(w *loadedWorld) {
		w.shiftLoad()
		w.run(10 * time.Second << w.rng.IntN(7))
		w.traffic = nil
		if moves := w.run(6 * time.Minute); len(moves) > 0 {
			t.Errorf("seed %d: %v", w.seed, moves)
		}
	})
}

// No copy returns while a load comes, stays, and slowly goes.
func TestFadingLoadReturnsNoCopy(t *testing.T) {
	suite.SkipIfQuick(t)
	eachLoadedWorld(t, func(w *loadedWorld) {
		w.shiftLoad()
		moves := w.run(5 * time.Minute)
		for range 20 {
			for id, traffic := range w.traffic {
				w.traffic[id] = kv.Traffic{Writes: traffic.Writes * 4 / 5}
			}
			moves = append(moves, w.run(30*time.Second)...)
		}
		w.mustNotReturn(moves)
	})
}

// When the load goes to other shards, no copy returns until it does so again.
func TestShiftingLoadReturnsNoCopy(t *testing.T) {
	suite.SkipIfQuick(t)
	eachLoadedWorld(t, func(w *loadedWorld) {
		for range 3 {
			w.shiftLoad()
			w.mustNotReturn(w.run(6 * time.Minute))
		}
	})
}

// Shards that grow under load are spread by their size then, not when the load ends.
func TestLoadDelaysNoMoveForSize(t *testing.T) {
	suite.SkipIfQuick(t)
	eachLoadedWorld(t, func(w *loadedWorld) {
		w.shiftLoad()
		w.run(2 * time.Minute)
		for id := range w.traffic {
			w.bytes[id] += gibibyte / 4
		}
		w.rest(1000)
		w.traffic = nil
		if moves := w.run(3 * time.Minute); len(moves) > 0 {
			t.Errorf("seed %d: %v", w.seed, moves)
		}
	})
}

// A node that joins gets busy copies first, but no more than its share.
func TestNewNodeGetsBusyCopies(t *testing.T) {
	w := newWorld(t, 3, 12)
	w.traffic = map[kv.ShardID]kv.Traffic{}
	for id := kv.ShardID(9); id <= 12; id++ {
		w.traffic[id] = kv.Traffic{Writes: BusyLoad}
	}
	w.step(time.Second)
	w.step(time.Minute)
	w.join("")
	w.rest(50)
	if applied, _ := w.carried(); slices.Max(applied) != 3*BusyLoad || w.copies != 9 {
		t.Errorf("the nodes apply %v after %d moves", applied, w.copies)
	}
}

// A copy may return once the load has gone to other shards, not when it has only changed.
func TestShiftedLoadLetsCopiesReturn(t *testing.T) {
	w := newWorld(t, 4, 3)
	w.traffic = map[kv.ShardID]kv.Traffic{1: {Writes: 1000}, 2: {Writes: 1000}}
	w.look(time.Second)
	w.planner.past.note(w.now, []Move{{Shard: 1, From: 1, To: 4}})
	for _, step := range []struct {
		traffic map[kv.ShardID]kv.Traffic
		may     bool
	}{
		{map[kv.ShardID]kv.Traffic{1: {Writes: 6000}, 2: {Writes: 4000}}, false},
		{nil, false},
		{map[kv.ShardID]kv.Traffic{1: {Writes: 1000}}, false}, // a leader is late
		{map[kv.ShardID]kv.Traffic{1: {Writes: 1000}, 2: {Writes: 1000}}, false},
		{map[kv.ShardID]kv.Traffic{1: {Writes: 1000}, 3: {Writes: 1000}}, false},
		{map[kv.ShardID]kv.Traffic{1: {Writes: 1000}, 3: {Writes: 1000}}, true},
	} {
		w.traffic = step.traffic
		if w.look(time.Minute); w.planner.past.hasLeft(1, 1) == step.may {
			t.Errorf("with %v it may return: %v", step.traffic, !step.may)
		}
	}
}
