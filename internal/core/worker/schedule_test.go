package worker

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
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

// TestPaceOfSplit: the history is copied faster under bulk writes, and slower while the engine
// is strained.
func TestPaceOfSplit(t *testing.T) {
	const entries = 20_000
	for name, c := range map[string]struct {
		puts, perInterval int
		strained          bool
	}{
		"few writes":        {puts: 10, perInterval: 500},
		"bulk writes":       {puts: 1000, perInterval: 4000},
		"a strained engine": {puts: 200, perInterval: 100, strained: true},
	} {
		s := newScene(t, 1, oneShard)
		s.wait(time.Second)
		s.worker.Replicas().SpareEngine(c.strained)
		r, intervals := s.beginSplit(entries), 0
		for ; r.HasHistoryToCopy(); intervals++ {
			s.now += copyIntervalStrained
			s.submitPuts(c.puts)
		}
		if want := entries / c.perInterval; intervals < want-2 || intervals > want+2 {
			t.Errorf("%s: %d intervals, want about %d", name, intervals, want)
		}
		s.close()
	}
}

// beginSplit writes some thousand entries, and returns when their shard has begun to copy them.
func (s *scene) beginSplit(entries int) *replica.Replica {
	for range entries / 1000 {
		s.submitPuts(1000)
	}
	split, err := s.worker.rpc.Map().PlanSplit([]byte("m"))
	s.must(err)
	s.submit(Request{Map: &wire.MapRequest{Next: split.Proposal()}})
	r := s.worker.Replica(1)
	for !r.HasHistoryToCopy() {
		s.wait(50 * time.Millisecond)
	}
	return r
}

// TestCopyingRestsOnSlowMachine: the longer a pass that copies takes, the later the next begins.
func TestCopyingRestsOnSlowMachine(t *testing.T) {
	const ms = wire.Instant(time.Millisecond)
	for name, c := range map[string]struct {
		took, want wire.Instant
		puts       int
		full       bool
	}{
		"fast":        {took: ms / 2, want: 4 * ms},
		"slow":        {took: 3 * ms, want: 15 * ms},
		"stalled":     {took: 500 * ms, want: 540 * ms},
		"full disk":   {took: 3 * ms, want: 4 * ms, full: true},
		"many writes": {took: 3 * ms, want: 4 * ms, puts: 200},
	} {
		s := newScene(t, 1, oneShard)
		s.wait(time.Second)
		s.beginSplit(20_000)
		s.worker.Replicas().HurrySweeps(c.full)
		s.now += copyInterval
		began := s.now
		if _, more := s.worker.Process(s.now); !more {
			t.Errorf("%s: the next pass does not follow at once", name)
		}
		if s.now += c.took; c.puts > 0 {
			s.submitPuts(c.puts)
		}
		s.pass()
		if eff, _ := s.worker.Process(s.now); eff.WakeAt-began != c.want {
			t.Errorf("%s: goes on after %v, want %v", name, time.Duration(eff.WakeAt-began),
				time.Duration(c.want))
		}
		s.close()
	}
}
