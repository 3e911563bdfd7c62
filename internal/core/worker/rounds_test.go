package worker

import (
	"fmt"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

var oneShard = placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1}

// submitPuts submits so many puts for one pass.
func (s *scene) submitPuts(count int) {
	for i := range count - 1 {
		req := put(fmt.Sprint(i))
		s.lastID++
		req.ID, req.Deadline = s.lastID, s.now+5e9
		s.worker.Submit(s.now, req)
	}
	s.submit(put("last"))
}

// roundLength is how long the rounds of these tests take.
const roundLength = wire.Instant(time.Millisecond)

// endRound commits the round in flight.
func (s *scene) endRound() {
	s.pass() // after which its leader is not active
	s.pass()
	s.now += roundLength
	s.save()
	s.pass()
}

// newSlowScene returns a scene with leaders, in which the test saves the log.
func newSlowScene(t *testing.T, layout placement.Layout) *scene {
	s := newScene(t, 1, layout)
	t.Cleanup(s.close)
	s.wait(time.Second)
	s.slow = true
	return s
}

// TestRounds: after a round of several writes, the next ones are proposed together.
func TestRounds(t *testing.T) {
	const many = 14
	after := func(d wire.Instant) func(*scene) {
		return func(s *scene) { s.now += d; s.pass() }
	}
	puts := func(count int) func(*scene) { return func(s *scene) { s.submitPuts(count) } }
	end := (*scene).endRound
	type steps []func(*scene)
	for name, c := range map[string]struct {
		first int
		then  steps
		// saves is how many are pending after the first round, two single puts, and then.
		saves int
	}{
		"a single write holds nothing": {1, nil, 3},
		"several hold the next ones":   {2, nil, 1},
		"few for a short time":         {2, steps{after(2 * roundPerWrite)}, 2},
		"many for longer":              {many, steps{after(roundMax - 1)}, 1},
		"but not for ever":             {many, steps{after(roundMax)}, 2},
		"nor if they are enough":       {many, steps{puts(roundWritesEnough)}, 2},
		"nor after the round":          {many, steps{end}, 1},
	} {
		for _, layout := range []placement.Layout{oneShard, alone} {
			s := newSlowScene(t, layout)
			for _, step := range append(steps{puts(c.first), puts(1), puts(1)}, c.then...) {
				step(s)
			}
			if len(s.saves) != c.saves {
				t.Errorf("%s, %d shards: %d saves, want %d", name, layout.Shards, len(s.saves),
					c.saves)
			}
			s.slow = false
			s.pass()
			// Writes that still wait need no further input.
			if eff, _ := s.worker.Process(s.now); eff.WakeAt != 0 {
				after(eff.WakeAt - s.now)(s)
			}
			if calls := s.worker.Load().Calls; calls > 0 {
				t.Errorf("%s, %d shards: %d calls are left", name, layout.Shards, calls)
			}
		}
	}
}

// TestReadsDoNotWaitForRounds: a read neither waits for a held write of its key, nor ends its wait.
func TestReadsDoNotWaitForRounds(t *testing.T) {
	for _, layout := range []placement.Layout{oneShard, alone} {
		s := newSlowScene(t, layout)
		s.submitPuts(8)
		s.submit(put("held"))
		s.events = nil
		s.submit(Request{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("held"))}})
		if len(s.events) != 1 || len(s.saves) != 1 {
			t.Errorf("%d shards: answers %q and %d saves, want one of each", layout.Shards,
				s.events, len(s.saves))
		}
	}
}

// TestWritesGoWithAReadOfTheLeader: it has to ask the oracle anyway.
func TestWritesGoWithAReadOfTheLeader(t *testing.T) {
	s := newSlowScene(t, alone)
	s.submitPuts(8)
	s.submitPuts(1)
	get := kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange([]byte("a"))}}
	if s.submit(Request{Txn: &kv.TxnRequest{Success: []kv.Op{get}}}); len(s.saves) != 2 {
		t.Errorf("%d saves, want 2", len(s.saves))
	}
}

// TestHeldWriteThatReadsThePast: such a transaction is a read at first. Its wait ends in time too.
func TestHeldWriteThatReadsThePast(t *testing.T) {
	s := newSlowScene(t, oneShard)
	s.submitPuts(4)
	s.endRound()
	s.submitPuts(4)
	req := put("x")
	req.ID, req.Deadline = s.lastID+1, s.now+5e9
	req.Txn.Success = append(req.Txn.Success, kv.Op{Range: &kv.RangeRequest{Revision: 2}})
	s.worker.Submit(s.now, req)
	eff, _ := s.worker.Process(s.now)
	if len(eff.Saves) > 0 || eff.WakeAt != s.now+4*roundPerWrite {
		t.Errorf("%d saves, and it goes on after %d", len(eff.Saves), eff.WakeAt-s.now)
	}
}
