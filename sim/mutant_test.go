package sim

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/mutant"
	"github.com/miruvor/miruvor/internal/mutant/mutanttest"
)

// huntSeeds bounds the seeds until a mutant is found.
const huntSeeds = 150

// TestMutants breaks one rule of the core after the other, and requires that some run
// fails. A checker that never fails proves nothing.
func TestMutants(t *testing.T) {
	if testing.Short() {
		t.Skip("takes about a minute")
	}
	if !mutanttest.PlantedBeside(t) {
		return
	}
	for _, m := range mutant.FoundBySeeds() {
		t.Run(m.String(), func(t *testing.T) {
			begin := time.Now()
			for seed := range uint64(huntSeeds) {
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
	for i, m := range mutant.FoundBySeeds() {
		if testing.Short() && i%8 != 0 {
			continue
		}
		cfg := Hunt(m, 1000)
		cfg.Mutant = mutant.None
		if r := run(t, cfg); r.Err != nil {
			t.Errorf("profile of %v: %v", m, r.Err)
		}
	}
}
