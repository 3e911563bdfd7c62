package move

import (
	"cmp"
	"flag"
	"regexp"
	"runtime/debug"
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

func TestMain(m *testing.M) {
	debug.SetGCPercent(800) // the heap is small, and collecting it took a fifth of the time
	m.Run()
}

func run(t *testing.T, simulation func(uint64) Result, seed uint64) Result {
	cryptotest.SetGlobalRandom(t, seed)
	return simulation(seed)
}

func TestSeeds(t *testing.T) {
	wanted := []string{"etcd", "tenant", "switch back", "split"}
	for _, p := range slices.Concat(setbacks, promotions) {
		wanted = append(wanted, p.name)
	}
	runSeeds(t, Run, wanted...)
}

func TestWholeCopy(t *testing.T) {
	runSeeds(t, RunWholeCopy, "amid a copy", "amid a revision", "old keys", "new keys")
}

func TestStartOver(t *testing.T) { runSeeds(t, RunStartOver) }

func TestRaise(t *testing.T) { runSeeds(t, RunRaise) }

func TestTrouble(t *testing.T) {
	for seed := range suite.Size[uint64](1, 12) {
		if r := run(t, RunTrouble, seed); r.Err != nil {
			t.Errorf("%v\n%s", r.Err, strings.Join(r.Story, "\n"))
		}
	}
}

func TestFence(t *testing.T) { runSeeds(t, RunFence) }

func TestStandby(t *testing.T) {
	runSeeds(t, RunStandby, "switch", "called off", "forced", "lost tenant")
}

func TestHosting(t *testing.T) {
	runSeeds(t, RunHosting,
		"create", "replace", "set", "delete", "clearing", "releasing", "rerouted",
		"a plan", "one node", "in place", "claimed again", "discarded")
}

// runSeeds runs seeds, of which some have to reach what is wanted.
func runSeeds(t *testing.T, simulation func(uint64) Result, wanted ...string) {
	const many = 60
	seeds, reached := cmp.Or(*seedsFlag, suite.Size[uint64](3, many)), map[string]int{}
	for seed := *firstFlag; seed < *firstFlag+seeds; seed++ {
		r := run(t, simulation, seed)
		if seeds == 1 {
			t.Log("\n" + strings.Join(r.Story, "\n"))
		}
		if r.Err != nil {
			t.Errorf("%v\nreplay it with: go test ./sim/move -run %s -seeds 1 -first %d",
				r.Err, t.Name(), seed)
			if regexp.MustCompile(*untilFlag).MatchString(r.Err.Error()) {
				return
			}
		}
		for name, count := range r.Reached {
			reached[name] += count
		}
	}
	t.Log(reached)
	for _, name := range wanted {
		if reached[name] == 0 && seeds >= many {
			t.Errorf("no seed reaches %q", name)
		}
	}
}

func TestSeedReplays(t *testing.T) {
	suite.SkipIfQuick(t)
	for _, s := range []func(uint64) Result{Run, RunHosting} {
		if first, second := run(t, s, 1), run(t, s, 1); !slices.Equal(first.Story, second.Story) {
			t.Errorf("two stories:\n%q\n%q", first.Story, second.Story)
		}
	}
}
