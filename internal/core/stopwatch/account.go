package stopwatch

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Wait is a stage and its place. Node 0 is the node that has the call, and no shard.
type Wait struct {
	Node  kv.NodeID
	Shard kv.ShardID
	Stage wire.Stage
}

// Timing is the result of a measurement.
type Timing struct {
	Stages wire.Stages
	// Cause is in the longest stage. Its place is that of the longest wait there, since that
	// stage became the longest.
	Cause     Wait
	causeTook time.Duration
}

// Add adds the time of a wait.
func (t *Timing) Add(w Wait, took time.Duration) {
	if took <= 0 {
		return
	}
	t.Stages[w.Stage] += took
	if t.Stages[w.Stage] > t.Stages[t.Cause.Stage] ||
		w.Stage == t.Cause.Stage && took > t.causeTook {
		t.Cause, t.causeTook = w, took
	}
}

// Append adds another timing, all at the place of its cause.
func (t *Timing) Append(next *Timing) {
	if t.causeTook == 0 { // it is empty
		*t = *next
		return
	}
	t.addUpTo(next.Cause, &next.Stages, next.Stages.Total())
}

// addUpTo adds stages at a place, scaled down if they exceed most. It returns the rest of most.
func (t *Timing) addUpTo(at Wait, stages *wire.Stages, most time.Duration) time.Duration {
	if most == 0 {
		return 0
	}
	total, rest := stages.Total(), most
	for stage, took := range stages {
		if total > most {
			took = time.Duration(float64(took) * float64(most) / float64(total))
		}
		at.Stage = wire.Stage(stage)
		t.Add(at, took)
		rest -= took
	}
	return rest
}

// Account measures a call, from what the shards report and from the waits between their reports.
type Account struct {
	clock *Clock
	// timing goes up to mark. The time since then belongs to wait, unless a shard reports on it.
	timing Timing
	mark   wire.Instant
	wait   Wait
}

// Open begins to measure the call of the current event in a, and returns a.
func (c *Clock) Open(a *Account) *Account {
	if c == nil {
		return nil
	}
	*a = Account{clock: c, mark: c.now, wait: Wait{Stage: wire.StageQuorum}}
	a.addInbox(c.queued)
	c.queued = 0 // or a replica of this worker would count it again
	return a
}

// addInbox adds the time for which the current event was queued, and returns the rest of most.
func (a *Account) addInbox(most time.Duration) time.Duration {
	if a.clock.queued == 0 {
		return most
	}
	var inbox wire.Stages
	inbox[wire.StageAdmission], inbox[wire.StageEngine] = a.clock.inInbox()
	return a.timing.addUpTo(Wait{}, &inbox, most)
}

// lap returns the time that is not accounted for. The caller adds all of it.
func (a *Account) lap() time.Duration {
	passed := a.clock.since(a.mark)
	a.mark = a.clock.now
	return passed
}

// Enter ends the current wait, and begins another.
func (a *Account) Enter(w Wait) {
	if a != nil {
		a.timing.Add(a.wait, a.lap())
		a.wait = w
	}
}

// Correct replaces the current wait, from its beginning on.
func (a *Account) Correct(w Wait) {
	if a != nil {
		a.wait = w
	}
}

// Report takes the stages that a shard has measured; the rest of the time went to the network.
// next is the shard's place, and the stage that follows.
func (a *Account) Report(spent *wire.Stages, next Wait) {
	if a == nil {
		return
	}
	rest := a.timing.addUpTo(next, spent, a.addInbox(a.lap()))
	a.wait, next.Stage = next, wire.StageNetwork
	a.timing.Add(next, rest)
}

// Adopt takes the timing of another call, which ran for this one at the end of the current wait.
func (a *Account) Adopt(other *Timing) {
	if a != nil {
		a.timing.Add(a.wait, a.timing.addUpTo(other.Cause, &other.Stages, a.lap()))
	}
}

// Timing returns the timing until now.
func (a *Account) Timing() Timing {
	if a == nil {
		return Timing{}
	}
	t := a.timing
	t.Add(a.wait, a.clock.since(a.mark))
	return t
}
