package worker

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/health"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestSweepYieldsToClients: a worker with many requests sweeps slowly, but faster than
// they write.
func TestSweepYieldsToClients(t *testing.T) {
	suite.SkipIfQuick(t)
	const sweepsPerTick, sweepsLoaded = 32, 3 // 64 % and 5 % of a tick
	const part, tick = 64, 50 * time.Millisecond
	for name, c := range map[string]struct {
		gets, puts, least, most int
		full, strained          bool
	}{
		"idle":  {least: (sweepsPerTick - 1) * part, most: sweepsPerTick * part},
		"reads": {gets: busyInputs, least: part, most: sweepsLoaded * part},
		"reads, and a full disk": {
			gets: busyInputs, full: true,
			least: (sweepsPerTick - 1) * part, most: sweepsPerTick * part,
		},
		"a strained engine": {strained: true, least: part, most: sweepsLoaded * part},
		"writes":            {puts: 10 * part, least: 11 * part, most: (13 + sweepsLoaded) * part},
	} {
		s := newScene(t, 1, oneShard)
		s.wait(time.Second)
		s.worker.Replicas().SetRoom(health.RoomAmple, c.full)
		s.worker.Replicas().SetStrained(c.strained)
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

// A shard with requests is in every pass, and one without only after a tick. Both get to sweep.
func TestBusyShardDoesNotStarveSweeps(t *testing.T) {
	s := newScene(t, 1, placement.Layout{
		Nodes: []kv.NodeID{1}, Shards: 2, Replicas: 1, SplitAt: [][]byte{[]byte("m")},
	})
	defer s.close()
	s.wait(time.Second)
	for range 3000 {
		s.submit(put("a"))
		s.submit(put("z"))
	}
	s.wait(50 * time.Millisecond)
	s.submit(compactAt(s.worker.Load().Oracle.Last))
	for range 20 {
		for range 50 {
			s.now += wire.Instant(time.Millisecond)
			s.submit(Request{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("a"))}})
		}
		s.worker.Tick(s.now)
		s.pass()
	}
	busy, idle := s.worker.Replica(1).Load().SweptVersions, s.worker.Replica(2).Load().SweptVersions
	if min(busy, idle) <= max(busy, idle)/4 {
		t.Errorf("the busy shard swept %d versions, the idle one %d", busy, idle)
	}
}

// TestPaceOfSplit: the history is copied faster under bulk writes, and slower while the engine
// is strained.
func TestPaceOfSplit(t *testing.T) {
	suite.SkipIfQuick(t)
	const entries, tick = 24_000, 50 * time.Millisecond
	for name, c := range map[string]struct {
		puts, perTick int
		strained      bool
	}{
		"idle":              {puts: 1, perTick: 12_800},
		"busy":              {puts: busyInputs, perTick: 4000},
		"bulk writes":       {puts: 1000, perTick: 8000},
		"a strained engine": {puts: 200, perTick: 1000, strained: true},
	} {
		s := newScene(t, 1, oneShard)
		s.wait(time.Second)
		s.worker.Replicas().SetStrained(c.strained)
		r, ticks := s.beginSplit(entries), 0
		for ; r.HasHistoryToCopy(); ticks++ {
			for ms := range tick.Milliseconds() {
				if s.now += wire.Instant(time.Millisecond); ms == 40 {
					s.submitPuts(c.puts)
				}
				s.pass()
			}
			s.worker.Tick(s.now)
		}
		if want := (entries + c.perTick - 1) / c.perTick; ticks < want*2/3 || ticks > want+1 {
			t.Errorf("%s: %d ticks, want about %d", name, ticks, want)
		}
		s.close()
	}
}

// beginSplit writes some thousand entries, and returns when their shard has begun to copy them.
func (s *scene) beginSplit(entries int) *replica.Replica {
	for range entries / 1000 {
		s.submitPuts(1000)
	}
	s.wait(50 * time.Millisecond) // the pressure changes at a tick
	split, err := s.worker.rpc.Map().PlanSplit([]byte("m"))
	s.must(err)
	s.submit(Request{Map: &wire.MapRequest{Next: split.Encode()}})
	r := s.worker.Replica(1)
	for !r.HasHistoryToCopy() {
		s.wait(50 * time.Millisecond)
	}
	return r
}
