package placement

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// n4 leads two shards and n1 none, but n1 has a copy of neither. So n4 hands one to a third
// node, and that one its own to n1.
func TestLeadersMoveAlongAChain(t *testing.T) {
	w := newWorld(t, 5, 5)
	for i, nodes := range [][]kv.NodeID{{4, 2, 3}, {4, 3, 5}, {2, 1, 5}, {3, 1, 4}, {5, 1, 2}} {
		w.m.Shards[i].Nodes = nodes
	}
	w.chosen = 3
	if moves := w.step(0); len(moves) > 0 {
		t.Errorf("an operator has chosen the leaders, and yet: %v", moves)
	}
	w.chosen = 0
	if moves := w.step(0); len(moves) != 2 {
		t.Errorf("moves: %v, want two", moves)
	}
	if got := fmt.Sprint(w.shares()); got != "[3 3 3 3 3] [1 1 1 1 1]" {
		t.Errorf("copies and leaders: %s", got)
	}
}

// If all nodes have equally many copies, they can lead equally many shards.
func TestLeadersEndEqualWhereverCopiesAre(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		nodes, each := 4+random.IntN(9), 1+random.IntN(3)
		w := newWorld(t, nodes, nodes*each)
		for part := range slices.Chunk(w.m.Shards, nodes) {
			order := random.Perm(nodes)
			for i := range part {
				part[i].Nodes = nil
				for _, offset := range random.Perm(3) {
					part[i].Nodes = append(part[i].Nodes, kv.NodeID(1+order[(i+offset)%nodes]))
				}
			}
		}
		w.rest(20)
		if _, leaders := w.shares(); slices.Max(leaders) != each || w.copies > 0 {
			t.Fatalf("seed %d: leaders %v, after %d copies have moved", seed, leaders, w.copies)
		}
	}
}

func TestFarNodesLeadNothing(t *testing.T) {
	w := newWorld(t, 4, 12)
	w.far = []kv.NodeID{1, w.join("")}
	w.traffic = map[kv.ShardID]kv.Traffic{1: {Writes: 100, MostlyFrom: 1}}
	for range 3 {
		w.step(time.Minute)
		w.rest(50)
	}
	copies, leaders := w.shares()
	if leaders[0]+leaders[4] > 0 || slices.Min(leaders[1:4]) < 3 || slices.Min(copies) < 6 ||
		w.m.System.Nodes[0] == 1 {
		t.Errorf("copies %v, leaders %v, system shard on %v", copies, leaders, w.m.System.Nodes)
	}
}

func TestAllNodesAvoidLeading(t *testing.T) {
	w := newWorld(t, 3, 3)
	w.far = []kv.NodeID{1, 2, 3}
	if moves := w.step(0); len(moves) > 0 {
		t.Errorf("moves: %v", moves)
	}
}

// A far node is connected, but its status is late.
func TestNodeWithoutStatusGetsNoLeader(t *testing.T) {
	w := newWorld(t, 3, 6)
	w.far = []kv.NodeID{3}
	w.rest(20)
	answers := w.reports()[:2]
	answers[0].Status.Nodes = []kv.NodeStatus{{ID: 3, Connected: true}}
	if _, moves := w.planner.Next(w.now, &w.m, NewReports(answers)); len(moves) > 0 {
		t.Errorf("moves: %v", moves)
	}
}
