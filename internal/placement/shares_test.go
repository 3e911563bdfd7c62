package placement

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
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

// Nodes store about equally much, whatever the sizes of the shards. Small changes of
// the sizes cause few moves, and no copy returns to an earlier node.
func TestBytesAreSpread(t *testing.T) {
	for seed := range uint64(20) {
		rng := rand.New(rand.NewPCG(seed, 1))
		w := newWorld(t, 3+rng.IntN(4), 5+rng.IntN(60))
		w.bytes = map[kv.ShardID]int64{}
		largest := int64(0)
		for _, s := range w.m.Shards {
			w.bytes[s.ID] = mebibyte << rng.IntN(14)
			largest = max(largest, w.bytes[s.ID])
		}
		for range 1 + rng.IntN(3) {
			w.join("")
		}
		w.rest(2000)
		stored := w.stored()
		sum := int64(0)
		for _, n := range stored {
			sum += n
		}
		average := sum / int64(len(stored))
		apart := slices.Max(stored) - slices.Min(stored)
		if apart > 2*largest+average/10+gibibyte/4 {
			t.Errorf("seed %d: %d MiB apart of %d, the largest shard has %d: %v", seed,
				apart/mebibyte, average/mebibyte, largest/mebibyte, stored)
		}
		w.mustStay(rng, average)
	}
}

// mustStay checks that few bytes move, compared with the average node's, and that no
// copy returns.
func (w *world) mustStay(rng *rand.Rand, average int64) {
	w.t.Helper()
	type copyOn struct {
		shard kv.ShardID
		node  kv.NodeID
	}
	left, measured, moved := map[copyOn]bool{}, maps.Clone(w.bytes), int64(0)
	for range 300 {
		for _, id := range slices.Sorted(maps.Keys(measured)) {
			size := measured[id]
			w.bytes[id] = size + size*int64(rng.IntN(21)-10)/1000
		}
		for _, mv := range w.step(time.Minute) {
			if mv.To == 0 {
				continue // only another leader
			}
			left[copyOn{mv.Shard, mv.From}] = true
			moved += measured[mv.Shard]
			if left[copyOn{mv.Shard, mv.To}] || moved > average/5 {
				w.t.Fatalf("%v moves, after %d MiB: %v", mv, moved/mebibyte, left)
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
