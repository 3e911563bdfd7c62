package health

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// clockRig runs the Clock of node 1.
type clockRig struct {
	Clock
	now wire.Instant
}

// clockDown stands for the offset of a node that is down.
const clockDown time.Duration = 1

func (r *clockRig) wall(ahead time.Duration) int64 { return 1e18 + int64(r.now) + int64(ahead) }

// rounds returns the causes that are found. Answers take the whole round trip.
func (r *clockRig) rounds(trip time.Duration, ahead ...time.Duration) string {
	var c Cluster
	var voters []kv.NodeID
	for i, d := range ahead {
		voters = append(voters, kv.NodeID(i+1))
		c.Reports = append(c.Reports,
			Report{Node: voters[i], Name: fmt.Sprint("n", i+1), Missing: d == clockDown})
	}
	r.SetVoters(1, voters)
	for range clockRounds {
		r.Read(r.now, r.wall(ahead[0]))
		for i, d := range ahead {
			if i > 0 && d != clockDown {
				r.Answered(voters[i], r.now, r.now+wire.Instant(trip), r.wall(d))
			}
		}
		r.now, c.Clocks = r.now+wire.Instant(trip+Interval), nil
		r.Round(&c)
	}
	var causes []string
	for _, f := range findClocks(&c) {
		causes = append(causes, strings.TrimPrefix(f.Cause, "the clock of "))
	}
	return strings.Join(causes, "; ")
}

func TestClocks(t *testing.T) {
	const ms, far = time.Millisecond, 40 * 24 * time.Hour
	const open = "n1 is 40 days behind that of n2, and no majority says which is right; " +
		"n2 is 40 days ahead of that of n1, and no majority says which is right"
	type ahead = []time.Duration
	for name, test := range map[string]struct {
		ahead      ahead
		trip       time.Duration
		trust      Trust
		correction time.Duration
		found      string
	}{
		"alone":        {ahead{far}, 0, Agreed, 0, ""},
		"close":        {ahead{0, 0, 900 * ms}, 0, Agreed, 0, ""},
		"slow answers": {ahead{0, 0, 0}, time.Minute, Agreed, 0, ""},
		"another":      {ahead{0, 0, -2000 * ms}, 0, Agreed, 0, "n3 is 2s behind the majority"},
		"own": {
			ahead{far, 0, 0}, 0, Corrected, -far, "n1 is 40 days ahead of the majority",
		},
		"two nodes":    {ahead{0, far}, 0, Disputed, 0, open},
		"two are left": {ahead{0, far, clockDown}, 0, Disputed, 0, open},
		"cut off":      {ahead{0, clockDown, clockDown}, 0, Uncompared, 0, ""},
	} {
		var r clockRig
		found := r.rounds(test.trip, test.ahead...)
		if by, trust := r.Correction(); found != test.found || trust != test.trust ||
			by != test.correction {
			t.Errorf("%s: %q, trust %d, corrected by %v", name, found, trust, by)
		}
	}
}

func TestClockJumps(t *testing.T) {
	var r clockRig
	r.rounds(0, 0, 0, 0)
	jump := r.Read(r.now, r.wall(time.Hour))
	if by, trust := r.Correction(); jump != time.Hour || trust != Uncompared || by != -jump {
		t.Errorf("after a jump of %v: trust %d, corrected by %v", jump, trust, by)
	}
	found := r.rounds(0, time.Hour, time.Hour, time.Hour)
	if by, trust := r.Correction(); found != "" || trust != Agreed || by != 0 {
		t.Errorf("after all have jumped: %q, trust %d, corrected by %v", found, trust, by)
	}
}

func TestClockFindingIsSteady(t *testing.T) {
	var r clockRig
	for i, step := range []struct{ trip, ahead time.Duration }{
		{0, 1050}, {3 * time.Second, 1050}, {0, 950}, {0, 0},
	} {
		found := r.rounds(step.trip, 0, 0, step.ahead*time.Millisecond)
		if (found == "") != (step.ahead == 0) {
			t.Errorf("step %d: %q", i, found)
		}
	}
}
