package cli

import "testing"

func TestSpareThreads(t *testing.T) {
	for name, c := range map[string]struct{ usual, cpus, want int }{
		"small machine": {2, 2, 4},
		"large machine": {16, 16, 16},
		"quota":         {2, 4, 2},
	} {
		if got := threadsFor(c.usual, c.cpus); got != c.want {
			t.Errorf("%s: %d threads, want %d", name, got, c.want)
		}
	}
}
