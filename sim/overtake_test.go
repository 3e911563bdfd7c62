package sim

import (
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

func TestSteeringOvertakesWrites(t *testing.T) {
	suite.SkipIfQuick(t)
	const seeds = 10
	for seed := range uint64(seeds) {
		r := run(t, Steered(seed, WriteOvertaken))
		if r.Err != nil {
			t.Fatalf("seed %d: %v", seed, r.Err)
		}
		if n := r.Coverage.Rares[WriteOvertaken]; n > 0 {
			t.Logf("seed %d: %d writes are overtaken", seed, n)
			return
		}
	}
	t.Errorf("no write is overtaken in %d seeds", seeds)
}
