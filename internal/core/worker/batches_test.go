package worker

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

func TestWalkLimitFollowsTheLastBatch(t *testing.T) {
	for name, c := range map[string]struct {
		most, offered int
		took          time.Duration
		tooLarge      bool
		want          int
	}{
		"quick":          {8, 100, time.Millisecond, false, 9},
		"at the bound":   {batchWalksMax, 100, 0, false, batchWalksMax},
		"one long walk":  {batchWalksMax, 1, 200 * time.Millisecond, false, 5},
		"timed out":      {2, 100, 5 * time.Second, false, 1},
		"too large":      {8, 100, time.Millisecond, true, 4},
		"without ranges": {8, 0, 5 * time.Second, true, 8},
	} {
		l := walkLimit{most: c.most}
		for range c.offered {
			l.take(1)
		}
		if got := l.next(wire.Instant(c.took), c.tooLarge); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
		if !l.take(0) {
			t.Errorf("%s: a transaction without such ranges has to wait", name)
		}
	}
}
