package worker

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// TestSweepYieldsToClients: a worker with many requests sweeps slowly, but faster than
// they write.
func TestSweepYieldsToClients(t *testing.T) {
	const part, tick = 64, 50 * time.Millisecond
	for name, c := range map[string]struct {
		gets, puts, least, most int
		full, strained          bool
	}{
		"idle":  {least: (sweepsPerTick - 1) * part, most: sweepsPerTick * part},
		"reads": {gets: loadedInputs, least: part, most: sweepsLoaded * part},
		"reads, and a full disk": {
			gets: loadedInputs, full: true,
			least: (sweepsPerTick - 1) * part, most: sweepsPerTick * part,
		},
		"a strained engine": {strained: true, least: part, most: sweepsLoaded * part},
		"writes":            {puts: 10 * part, least: 12 * part, most: (13 + sweepsLoaded) * part},
	} {
		s := newScene(t, 1, oneShard)
		s.wait(time.Second)
		s.worker.Replicas().HurrySweeps(c.full)
		s.worker.Replicas().SpareEngine(c.strained)
		for range 250 {
			s.submitPuts(part)
		}
		s.submit(compactAt(s.worker.Replica(1).Applied().Revision))
		swept := make([]int64, 6)
		for i := range swept {
			for range c.gets {
				s.submit(Request{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("a"))}})
			}
			for range c.puts {
				s.submit(put("a"))
			}
			s.wait(tick)
			swept[i] = s.worker.Replica(1).Load().SweptVersions
		}
		if got := int(swept[5] - swept[4]); got < c.least || got > c.most {
			t.Errorf("%s: %d versions a tick, want %d to %d", name, got, c.least, c.most)
		}
		s.close()
	}
}
