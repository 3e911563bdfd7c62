package placement

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// pass lets the planner look every ten seconds, and returns how many moves it made.
func (w *world) pass(d time.Duration) (moves int) {
	for range d / (10 * time.Second) {
		moves += len(w.step(10 * time.Second))
	}
	return moves
}

func (w *world) leader(shard kv.ShardID) kv.NodeID { return w.m.Shard(shard).Nodes[0] }

func TestLeaderFollowsItsClients(t *testing.T) {
	for name, c := range map[string]struct {
		traffic kv.Traffic
		length  time.Duration
		chosen  kv.NodeID
		want    kv.NodeID
	}{
		"steady":          {kv.Traffic{Writes: 100, MostlyFrom: 3}, 80 * time.Second, 0, 3},
		"very busy":       {kv.Traffic{Writes: 50_000, MostlyFrom: 3}, time.Hour, 0, 3},
		"for a moment":    {kv.Traffic{Writes: 100, MostlyFrom: 3}, 50 * time.Second, 0, 1},
		"through all":     {kv.Traffic{Writes: 100}, time.Hour, 0, 1},
		"no copy there":   {kv.Traffic{Writes: 100, MostlyFrom: 4}, time.Hour, 0, 1},
		"chosen by hand":  {kv.Traffic{Writes: 100, MostlyFrom: 3}, time.Hour, 2, 1},
		"at their leader": {kv.Traffic{Writes: 100, MostlyFrom: 1}, time.Hour, 0, 1},
	} {
		w := newWorld(t, 4, 1)
		w.traffic, w.chosen = map[kv.ShardID]kv.Traffic{1: c.traffic}, c.chosen
		w.pass(c.length)
		w.traffic = nil
		if w.pass(time.Hour); w.leader(1) != c.want {
			t.Errorf("%s: %v leads, want %v", name, w.leader(1), c.want)
		}
	}
}

// Two busy leaders change places, although either move alone makes the load less even.
func TestBusyLeadersChangePlaces(t *testing.T) {
	w := newWorld(t, 3, 3)
	first, second := w.leader(1), w.leader(2)
	w.traffic = map[kv.ShardID]kv.Traffic{
		1: {Writes: 8000, MostlyFrom: second}, 2: {Writes: 8000, MostlyFrom: first},
	}
	if w.pass(10 * time.Minute); w.leader(1) != second || w.leader(2) != first {
		t.Errorf("%v and %v lead", w.leader(1), w.leader(2))
	}
}

// Bursts through another node move nothing.
func TestBurstsDoNotMoveLeaders(t *testing.T) {
	w := newWorld(t, 3, 6)
	steady := kv.Traffic{Writes: 5000, MostlyFrom: 2}
	w.traffic = map[kv.ShardID]kv.Traffic{1: steady, 2: steady}
	w.pass(10 * time.Minute)
	for range 5 {
		w.traffic[1] = kv.Traffic{Writes: 5000, MostlyFrom: 3}
		moves := w.pass(10 * time.Second)
		w.traffic[1] = steady
		if moves += w.pass(2 * time.Minute); moves > 0 {
			t.Fatalf("%d moves", moves)
		}
	}
}

// A node through which all requests come leads no more than its share.
func TestOneEndpointDoesNotGatherLeaders(t *testing.T) {
	w := newWorld(t, 3, 12)
	w.traffic = map[kv.ShardID]kv.Traffic{}
	for id := kv.ShardID(1); id <= 12; id++ {
		w.traffic[id] = kv.Traffic{Writes: 300, MostlyFrom: 2}
	}
	w.pass(10 * time.Minute)
	if _, leaders := w.shares(); !slices.Equal(leaders, []int{4, 4, 4}) {
		t.Errorf("the nodes lead %v", leaders)
	}
}

// Wherever the clients ask, the moves end.
func TestFollowingClientsComesToRest(t *testing.T) {
	suite.SkipIfQuick(t)
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		nodes := 3 + rng.IntN(5)
		w := newWorld(t, nodes, 1+rng.IntN(24))
		w.traffic = map[kv.ShardID]kv.Traffic{}
		for _, s := range w.m.Shards {
			w.traffic[s.ID] = kv.Traffic{
				Writes: 10 << rng.IntN(11), MostlyFrom: kv.NodeID(rng.IntN(nodes + 1)),
			}
		}
		w.pass(20 * time.Minute)
		if moves := w.pass(5 * time.Minute); moves > 0 {
			t.Errorf("seed %d: %d moves after twenty minutes", seed, moves)
		}
	}
}
