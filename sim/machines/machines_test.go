package machines

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
)

var (
	firstFlag = flag.Uint64("first", 1, "the first seed")
	seedsFlag = flag.Uint64("seeds", 60, "how many seeds; with 1, the story is printed")
)

func run(t *testing.T, seed uint64) Result {
	cryptotest.SetGlobalRandom(t, seed)
	return Run(seed)
}

func TestSeeds(t *testing.T) {
	reached := map[string]int{}
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag; seed++ {
		r := run(t, seed)
		if *seedsFlag == 1 {
			t.Log("\n" + strings.Join(r.Story, "\n"))
		}
		if r.Err != nil {
			t.Errorf("%v\nreplay it with: go test ./sim/machines -run Seeds -seeds 1 -first %d",
				r.Err, seed)
		}
		for name, count := range r.Reached {
			reached[name] += count
		}
	}
	t.Log(reached)
	wanted := []string{"a fork stops"}
	for _, p := range procedures {
		wanted = append(wanted, p.name)
	}
	for _, name := range wanted {
		if reached[name] == 0 && *seedsFlag >= 60 {
			t.Errorf("no seed reaches %q", name)
		}
	}
}

func TestTakeoverSeeds(t *testing.T) {
	reached := map[string]int{}
	for seed := *firstFlag; seed < *firstFlag+*seedsFlag; seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		r := RunTakeover(seed)
		if r.Err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, r.Err, strings.Join(r.Story, "\n"))
		}
		for name, count := range r.Reached {
			reached[name] += count
		}
	}
	t.Log(reached)
	for _, name := range []string{"a majority takes over", "etcd goes on", "damage is outvoted"} {
		if reached[name] == 0 && *seedsFlag >= 60 {
			t.Errorf("no seed reaches %q", name)
		}
	}
}

func TestSeedReplays(t *testing.T) {
	if first, second := run(t, 1), run(t, 1); !slices.Equal(first.Story, second.Story) {
		t.Errorf("two stories:\n%q\n%q", first.Story, second.Story)
	}
}
