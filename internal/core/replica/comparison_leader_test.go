package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/compare"
	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestRoutineRoundHurriesAfterADay(t *testing.T) {
	const began = 100
	c := Comparison{round: compare.Round{Began: began}}
	c.term.last.Began = 1
	for now, want := range map[wire.Instant]Haste{routineMax: Routine, 2 * routineMax: Prompt} {
		if got := c.Haste(now); got != want {
			t.Errorf("at %v the haste is %v, want %v", now, got, want)
		}
	}
}
