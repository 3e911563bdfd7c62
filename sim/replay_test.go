package sim

import (
	"testing"

	"github.com/miruvor/miruvor/internal/testing/suite"
)

// A seed gives the same run each time, to the last event; other seeds give others.
func TestSeedReplays(t *testing.T) {
	seen := map[uint64]uint64{}
	for seed := range suite.Size[uint64](3, 8) {
		first, second := run(t, Random(seed)), run(t, Random(seed))
		if first.Trace.Hash != second.Trace.Hash || first.Trace.Events != second.Trace.Events {
			t.Errorf("seed %d: %d events, hash %x; again: %d events, hash %x", seed,
				first.Trace.Events, first.Trace.Hash, second.Trace.Events, second.Trace.Hash)
		}
		if other, ok := seen[first.Trace.Hash]; ok {
			t.Errorf("seeds %d and %d took the same way", other, seed)
		}
		seen[first.Trace.Hash] = seed
	}
}

// Keeping the trace does not change the run.
func TestTraceOnlyWatches(t *testing.T) {
	cfg := Random(3)
	plain := run(t, cfg)
	cfg.Trace = 100
	wordy := run(t, cfg)
	if plain.Trace.Hash != wordy.Trace.Hash {
		t.Errorf("hash %x without lines, %x with them", plain.Trace.Hash, wordy.Trace.Hash)
	}
	if n := len(wordy.Trace.String()); n == 0 {
		t.Error("no lines were kept")
	}
}
