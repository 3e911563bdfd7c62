package move

import (
	"cmp"
	"flag"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

var (
	firstFlag = flag.Uint64("first", 1, "the first seed")
	seedsFlag = flag.Uint64("seeds", 0, "how many seeds; with 1, the story is printed")
	untilFlag = flag.String("until", "", "stop at the first failure that matches this pattern")
)

func run(t *testing.T, seed uint64) Result {
	cryptotest.SetGlobalRandom(t, seed)
	return Run(seed)
}

func TestSeeds(t *testing.T) {
	const many = 60
	seeds, reached := cmp.Or(*seedsFlag, suite.Size[uint64](12, many)), map[string]int{}
	for seed := *firstFlag; seed < *firstFlag+seeds; seed++ {
		r := run(t, seed)
		if seeds == 1 {
			t.Log("\n" + strings.Join(r.Story, "\n"))
		}
		if r.Err != nil {
			t.Errorf("%v\nreplay it with: go test ./sim/move -run Seeds -seeds 1 -first %d",
				r.Err, seed)
			if regexp.MustCompile(*untilFlag).MatchString(r.Err.Error()) {
				return
			}
		}
		for name, count := range r.Reached {
			reached[name] += count
		}
	}
	t.Log(reached)
	wanted := []string{"etcd", "tenant", "keys saved", "switch back", "split"}
	for _, p := range slices.Concat(setbacks, promotions) {
		wanted = append(wanted, p.name)
	}
	for _, name := range wanted {
		if reached[name] == 0 && seeds >= many {
			t.Errorf("no seed reaches %q", name)
		}
	}
}

func TestSeedReplays(t *testing.T) {
	if first, second := run(t, 1), run(t, 1); !slices.Equal(first.Story, second.Story) {
		t.Errorf("two stories:\n%q\n%q", first.Story, second.Story)
	}
}
