package machines

import (
	"cmp"
	"flag"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

var (
	firstFlag = flag.Uint64("first", 1, "the first seed")
	seedsFlag = flag.Uint64("seeds", 0, "how many seeds; with 1, the story is printed")
)

// many seeds have to reach all that a test wants.
const many = 60

func seeds() uint64 { return cmp.Or(*seedsFlag, suite.Size[uint64](8, many)) }

func run(t *testing.T, seed uint64) Result {
	cryptotest.SetGlobalRandom(t, seed)
	return Run(seed)
}

func TestSeeds(t *testing.T) {
	reached := map[string]int{}
	for seed := *firstFlag; seed < *firstFlag+seeds(); seed++ {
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
		if reached[name] == 0 && seeds() >= many {
			t.Errorf("no seed reaches %q", name)
		}
	}
}

func TestTakeoverSeeds(t *testing.T) {
	reached := map[string]int{}
	for seed := *firstFlag; seed < *firstFlag+seeds(); seed++ {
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
		if reached[name] == 0 && seeds() >= many {
			t.Errorf("no seed reaches %q", name)
		}
	}
}

func TestSeedReplays(t *testing.T) {
	if first, second := run(t, 1), run(t, 1); !slices.Equal(first.Story, second.Story) {
		t.Errorf("two stories:\n%q\n%q", first.Story, second.Story)
	}
}
