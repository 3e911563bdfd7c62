package placement

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

const (
	mebibyte = int64(1) << 20
	gibibyte = int64(1) << 30
)

// stored returns the bytes on each current member.
func (w *world) stored() (bytes []int64) {
	for _, n := range w.m.Nodes {
		if n.State == NodeGone {
			continue
		}
		sum := int64(0)
		for _, s := range w.m.Shards {
			if slices.Contains(s.Nodes, n.ID) {
				sum += w.bytes[s.ID]
			}
		}
		bytes = append(bytes, sum)
	}
	return bytes
}

var noises = flag.Uint64("noises", 3, "sequences of noise for each cluster of TestBytesAreSpread")

// unevenWorld returns a cluster at rest that has shards of many sizes, and has got more nodes.
func unevenWorld(t *testing.T, seed uint64) *world {
	rng := rand.New(rand.NewPCG(seed, 1))
	w := newWorld(t, 3+rng.IntN(4), 5+rng.IntN(60))
	w.bytes = map[kv.ShardID]int64{}
	for _, s := range w.m.Shards {
		w.bytes[s.ID] = mebibyte << rng.IntN(14)
	}
	for range 1 + rng.IntN(3) {
		w.join("")
	}
	w.rest(2000)
	return w
}

// Nodes store about equally much, whatever the sizes of the shards. Small changes of
// the sizes cause few moves, and no copy returns to an earlier node.
func TestBytesAreSpread(t *testing.T) {
	suite.SkipIfQuick(t)
	for seed := range uint64(20) {
		w := unevenWorld(t, seed)
		stored, average := w.stored(), w.averageStored()
		largest := slices.Max(slices.Collect(maps.Values(w.bytes)))
		apart := slices.Max(stored) - slices.Min(stored)
		if apart > 2*largest+average/10+gibibyte/4 {
			t.Errorf("seed %d: %d MiB apart of %d, the largest shard has %d: %v", seed,
				apart/mebibyte, average/mebibyte, largest/mebibyte, stored)
		}
		for noise := range *noises {
			mustStay(t, seed, noise)
		}
	}
}

// In these sequences noise moves a small copy, and then a large one. The node that gets the
// large one must not give the small shard to the node that it has left.
func TestLargeMoveUndoesNoSmallOne(t *testing.T) {
	mustStay(t, 19, 96)
	mustStay(t, 19, 271)
}

func (w *world) averageStored() int64 {
	stored, sum := w.stored(), int64(0)
	for _, n := range stored {
		sum += n
	}
	return sum / int64(len(stored))
}

// mustStay adds a sequence of noise to the sizes of an unevenWorld. It checks that few bytes
// move, compared with the average node's, and that no copy returns.
func mustStay(t *testing.T, seed, noise uint64) {
	t.Helper()
	w, rng := unevenWorld(t, seed), rand.New(rand.NewPCG(seed, 2+noise))
	average := w.averageStored()
	left, measured, moved := map[departure]bool{}, maps.Clone(w.bytes), int64(0)
	for range 300 {
		for _, id := range slices.Sorted(maps.Keys(measured)) {
			size := measured[id]
			w.bytes[id] = size + size*int64(rng.IntN(21)-10)/1000
		}
		for _, mv := range w.step(time.Minute) {
			if mv.To == 0 {
				continue // only another leader
			}
			left[departure{mv.Shard, mv.From}] = true
			moved += measured[mv.Shard]
			if left[departure{mv.Shard, mv.To}] || moved > average/5 {
				t.Errorf("seed %d, noise %d: %v moves, after %d MiB: %v", seed, noise, mv,
					moved/mebibyte, left)
				return
			}
		}
	}
}

// One large shard counts as much as many small ones. Nodes with equally many bytes get
// equally many copies.
func TestCopiesBreakTheTie(t *testing.T) {
	for want, size := range map[string]int64{
		"[3 4 4 8 8]": 9 * gibibyte, // three nodes have the first shard, and not much else
		"[6 5 6 5 5]": mebibyte,
	} {
		w := newWorld(t, 3, 9)
		w.bytes = map[kv.ShardID]int64{1: size}
		for _, s := range w.m.Shards[1:] {
			w.bytes[s.ID] = mebibyte
		}
		w.join("")
		w.join("")
		w.rest(50)
		if copies, _ := w.shares(); fmt.Sprint(copies) != want {
			t.Errorf("%d MiB: %v, want %s", size/mebibyte, copies, want)
		}
	}
}

// Nodes that have left, or were replaced, do not count for the average share.
func TestTheGoneHaveNoShare(t *testing.T) {
	w := newWorld(t, 6, 12)
	for _, id := range []kv.NodeID{4, 5} {
		for _, change := range []func(*Map) (Map, error){
			func(m *Map) (Map, error) { return m.Leave(id, w.told()) },
			func(m *Map) (Map, error) { return m.Remove(id) },
		} {
			next, err := change(&w.m)
			if err != nil {
				t.Fatal(err)
			}
			w.m = next
		}
	}
	w.down[6] = true
	for range 40 {
		w.step(time.Minute)
	}
	w.rest(50)
	w.join("")
	w.rest(50)
	if copies, _ := w.shares(); fmt.Sprint(copies) != "[9 9 9 0 0 0 9]" {
		t.Errorf("the shares are %v", copies)
	}
}

// No copy moves to balance the nodes before the sizes are known.
func TestUnmeasuredShardsStay(t *testing.T) {
	w := newWorld(t, 3, 5)
	w.join("")
	answers := w.reports()
	answers[1].Status.Storage.InUseBytes = gibibyte
	r := NewReports(answers)
	w.planner.Look(w.now, &w.m, r)
	if _, moves := w.planner.Next(w.now, &w.m, r); len(moves) > 0 {
		t.Errorf("moved: %v", moves)
	}
}
