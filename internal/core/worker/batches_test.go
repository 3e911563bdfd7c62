package worker

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestWalkLimitFollowsTheLastBatch(t *testing.T) {
	for name, c := range map[string]struct {
		walks    int
		took     time.Duration
		tooLarge bool
		want     int
	}{
		"quick":         {1, 0, false, batchWalksMax},
		"one long walk": {1, 200 * time.Millisecond, false, 5},
		"too slow":      {20, 4 * time.Second, false, 5},
		"too large":     {20, 0, true, 10},
	} {
		if got := nextWalksMax(c.walks, wire.Instant(c.took), c.tooLarge); got != c.want {
			t.Errorf("%s: %d walks, want %d", name, got, c.want)
		}
	}
}
