package health

import (
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// ClockTolerance is how far two wall clocks may differ. A longer step of one is a jump.
	ClockTolerance = time.Second
	// clockRounds is for how many rounds clocks must differ for a finding. By then a node that
	// starts has heard from all, and knows the majority.
	clockRounds = 3
	// clockDrift is how far an offset is expected to move between two answers.
	clockDrift = 5 * time.Millisecond
)

// Trust says what a node's time is good for.
type Trust uint8

const (
	// Uncompared means that no majority has answered since a start, a jump or a partition.
	Uncompared Trust = iota
	// Disputed means that the clocks differ, and no majority agrees.
	Disputed
	// Corrected means that the node's clock is wrong, and the time is that of the majority.
	Corrected
	// Agreed means that the node's clock is one of the majority.
	Agreed
)

// MayRecord reports whether the time may be stored as that of a revision.
func (t Trust) MayRecord() bool { return t >= Corrected }

// MayExpire reports whether the node may remove something because of its age.
func (t Trust) MayExpire() bool { return t == Agreed }

// Clock compares a node's wall clock with those of the others (decision 61). Wall times are Unix
// nanoseconds. The zero value is that of a process that starts. Calls must not overlap.
type Clock struct {
	// base is the wall clock less the monotonic one, at the last Read.
	base time.Duration
	// offsets has the nodes that have answered since the last jump.
	offsets map[kv.NodeID]Offset
	self    kv.NodeID
	voters  []kv.NodeID
	// differing counts the last rounds in which some clock was not of a majority.
	differing  int
	trust      Trust
	correction time.Duration
}

// SetVoters names the members of which a majority must answer. The Clock keeps the slice.
func (k *Clock) SetVoters(self kv.NodeID, voters []kv.NodeID) {
	k.self, k.voters = self, voters
	k.judge()
}

// Read takes the node's two clocks, before any other call but SetVoters. It returns how far the
// wall clock has jumped since the last Read, or 0.
func (k *Clock) Read(now wire.Instant, wall int64) (jump time.Duration) {
	base := time.Duration(wall) - time.Duration(now)
	jump, k.base = base-k.base, base
	if k.offsets == nil {
		k.offsets, jump = map[kv.NodeID]Offset{}, 0
	}
	if jump.Abs() <= ClockTolerance {
		return 0
	}
	clear(k.offsets)
	k.correction -= jump // the time goes on as before, until the others are heard
	k.judge()
	return jump
}

// Correction returns what to add to the wall clock, and what the sum is good for.
func (k *Clock) Correction() (time.Duration, Trust) { return k.correction, k.trust }

// Answered takes a node's Facts.Wall. It was read at some moment of the round trip, so a
// delay or a pause makes the offset less exact, and never wrong.
func (k *Clock) Answered(from kv.NodeID, sent, now wire.Instant, wall int64) {
	defer k.judge()
	theirs := time.Duration(wall) - k.base
	o := Offset{theirs - time.Duration(now), theirs - time.Duration(sent)}
	if last, found := k.offsets[from]; found {
		if known := last.widened(clockDrift); known.overlaps(o) {
			o = Offset{max(o.Min, known.Min), min(o.Max, known.Max)}
		}
	}
	k.offsets[from] = o
}

// Round forgets the nodes that are missing, and adds the offsets to the input of Find.
func (k *Clock) Round(c *Cluster) {
	maps.DeleteFunc(k.offsets, func(node kv.NodeID, _ Offset) bool {
		return !slices.ContainsFunc(c.Reports, func(r Report) bool {
			return r.Node == node && !r.Missing
		})
	})
	k.judge()
	all := k.tolerated()
	if k.differing++; len(all.majority()) == len(all) {
		k.differing = 0
	}
	if k.differing >= clockRounds {
		c.Clocks = all
	}
}

// tolerated returns the offsets, each with its half of the tolerance. That is lower during a
// finding, so that a clock at the limit does not begin one again and again.
func (k *Clock) tolerated() Offsets {
	slack := ClockTolerance / 2
	if k.differing >= clockRounds {
		slack -= slack / 5
	}
	all := Offsets{k.self: Offset{}.widened(slack)}
	for node, o := range k.offsets {
		all[node] = o.widened(slack)
	}
	return all
}

func (k *Clock) judge() {
	heard := 0
	for _, node := range k.voters {
		if _, has := k.offsets[node]; has || node == k.self {
			heard++
		}
	}
	all := k.tolerated()
	if 2*heard <= len(k.voters) {
		k.trust = Uncompared
	} else if all.agreeWith(all[k.self]) {
		k.trust, k.correction = Agreed, 0
	} else if most := all.majority(); len(most) > 0 {
		k.trust, k.correction = Corrected, most[len(most)/2]
	} else if k.trust = Disputed; !all.anyHas(k.correction) {
		k.correction = 0
	}
}
