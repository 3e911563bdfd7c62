package process

import "testing"

func TestIdleHeapIsReleasedOnce(t *testing.T) {
	const mib = 1 << 20
	var heap idleHeap
	var allocated uint64
	for _, c := range []struct {
		name      string
		periods   int
		bytesEach uint64
		releases  int
	}{
		{name: "never used", periods: 10},
		{name: "busy", periods: 10, bytesEach: 500 * mib},
		{name: "lightly loaded", periods: 100, bytesEach: 5 * mib},
		{name: "idle", periods: 100, releases: 1},
		{name: "a short burst", periods: 1, bytesEach: 100 * mib},
		{name: "idle again", periods: 1, releases: 1},
		{name: "nearly idle, for ten minutes", periods: 60, bytesEach: 3 * mib, releases: 3},
	} {
		releases := 0
		for range c.periods {
			if allocated += c.bytesEach; heap.endPeriod(allocated) {
				releases++
			}
		}
		if releases != c.releases {
			t.Errorf("%s: %d releases, want %d", c.name, releases, c.releases)
		}
	}
}
