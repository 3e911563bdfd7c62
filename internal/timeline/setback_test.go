package timeline

import (
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// All clocks are wrong for a while. What is recorded stays, and the revisions of the times at which
// they were right are found again.
func TestClocksJump(t *testing.T) {
	const far = 40 * 24 * time.Hour
	for _, offsets := range [][]time.Duration{
		{0, far, 0},
		{0, -far, 0},
		{0, -time.Minute, 0},
		{far, 0},
		{-far, 0},
		{0, far, -far, 0},
		{0, -far, far, 0},
		{0, far, 0, -time.Hour, 0},
	} {
		for _, restarts := range []bool{false, true} {
			c, now := &cluster{}, time.Unix(18e8, 0)
			right := map[kv.Revision]time.Time{}
			var s sampler
			var line Line
			for _, offset := range offsets {
				if restarts {
					s = sampler{}
				}
				for range recentMax / 2 {
					c.revision, now = c.revision+1, now.Add(interval)
					if s.add(c.revision, now.Add(offset)); offset == 0 {
						right[c.revision] = now
					}
				}
				before, err := line, s.save(t.Context(), c)
				line, _ = Recorded(t.Context(), c, c.revision)
				if len(line) != int(c.revision) || !slices.Equal(line[:len(before)], before) {
					t.Fatalf("%v: %v has changed the samples: %v", offsets, offset, err)
				}
			}
			line = line.ordered(now.UnixMilli())
			for rev, at := range right {
				if m, err := line.At(at); m.Revision != rev {
					t.Fatalf("%v: the time of %v gives %v, %v", offsets, rev, m.Revision, err)
				}
			}
		}
	}
}
