package watch

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// newBenchAt returns a hub with one watch of all keys, which has had all events up to a revision.
func newBenchAt(t *testing.T, rev kv.Revision) *bench {
	e := newBench(t, 1, func(int) kv.Range { return kv.Range{} })
	for e.rev < rev {
		e.event([]byte("k"))
	}
	return e
}

// A new watch is served from its group's recent events, unless that means a long search.
func TestLongReplayIsACatchUp(t *testing.T) {
	const last = 2 * replayMax
	for lacking, want := range map[kv.Revision]int{replayMax: 0, replayMax + 1: 1} {
		e := newBenchAt(t, last)
		e.hub.Add(e.now, 1, 2, kv.WatchRequest{From: last + 1 - lacking})
		e.pass()
		if got := len(e.hub.catchUps.running); got != want {
			t.Errorf("%d catch-ups for a watch that lacks %d events, want %d", got, lacking, want)
		}
	}
}

// Watches share a catch-up, but not so many that one answer holds up the hub.
func TestSharersAreBounded(t *testing.T) {
	for watches, want := range map[kv.WatchID]int{sharersMax: 1, sharersMax + 1: 2} {
		e := newBenchAt(t, 2*replayMax)
		for id := range watches {
			e.hub.Add(e.now, 1, 2+id, kv.WatchRequest{From: 2})
		}
		e.pass()
		if got := len(e.hub.catchUps.running); got != want {
			t.Errorf("%d catch-ups for %d watches, want %d", got, watches, want)
		}
	}
}
