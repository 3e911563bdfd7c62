package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// A promised revision is closed when the promise's entry is applied, and not before. An
// earlier promise does not replace a later one.
func TestPromises(t *testing.T) {
	var c closedTracker
	at := func(index uint64, want kv.Revision) {
		t.Helper()
		if c.indexApplied(index); c.upTo != want {
			t.Errorf("at index %d %v is closed, not %v", index, c.upTo, want)
		}
	}
	c.promised(10, 7)
	at(6, 0)
	at(7, 10)
	c.promised(20, 9)
	c.promised(15, 8)
	at(8, 10)
	at(9, 20)
	c.advance(18)
	at(10, 20)
}

// A follower that is always some promises behind closes revisions all the same.
func TestPromisesToALaggingFollower(t *testing.T) {
	const lag = 3
	var c closedTracker
	for index := uint64(lag + 1); index < 100; index++ {
		c.promised(kv.Revision(index), index)
		applied := kv.Revision(index - lag)
		if c.indexApplied(uint64(applied)); c.upTo > applied || c.upTo < applied-lag {
			t.Fatalf("%v is closed, and %v applied", c.upTo, applied)
		}
	}
}
