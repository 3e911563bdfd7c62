package sim

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/testing/mutant"
	"github.com/miruvor/miruvor/internal/testing/mutant/mutanttest"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// huntSeeds bounds the seeds until a mutant is found.
const huntSeeds = 300

// huntFrom has the seeds that last caught the mutants that are hard to find. A hunt begins there,
// and still tries all seeds if it must.
var huntFrom = map[mutant.Mutant]uint64{
	mutant.SkipLeaseCheck: 18, mutant.PromiseNothing: 100, mutant.RenewAfterTransfer: 141,
	mutant.ForgetVote: 11, mutant.AnswerBeforeRecord: 25, mutant.NoTombstone: 19,
	mutant.RenewUnlogged: 22, mutant.EndUnclosed: 26, mutant.ForgetFloor: 63,
	mutant.KeepOverlay: 28,
}

// TestMutants breaks one rule of the core after the other, and requires that some run
// fails. A checker that never fails proves nothing.
func TestMutants(t *testing.T) {
	if !mutanttest.PlantedBeside(t) {
		return
	}
	for _, m := range mutant.FoundBySeeds() {
		t.Run(m.String(), func(t *testing.T) {
			begin := time.Now()
			for try := range uint64(huntSeeds) {
				seed := (huntFrom[m] + try) % huntSeeds
				r := run(t, Hunt(m, seed))
				if r.Err != nil {
					t.Logf("caught by seed %d in %v: %.300v", seed, time.Since(begin), r.Err)
					return
				}
			}
			t.Errorf("survived %d seeds", huntSeeds)
		})
	}
}

// Without a mutant the same profiles find nothing.
func TestHuntersFindNothingInSoundCode(t *testing.T) {
	suite.SkipUnlessLong(t)
	var tried []Config
	for _, m := range mutant.FoundBySeeds() {
		cfg := Hunt(m, 1000)
		cfg.Mutant = mutant.None
		isSame := func(other Config) bool { return reflect.DeepEqual(cfg, other) }
		if slices.ContainsFunc(tried, isSame) {
			continue
		}
		tried = append(tried, cfg)
		t.Run(m.String(), func(t *testing.T) {
			if r := run(t, cfg); r.Err != nil {
				t.Error(r.Err)
			}
		})
	}
}
