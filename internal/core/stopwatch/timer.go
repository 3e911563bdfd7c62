package stopwatch

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// A request gets its first notice at noticeAgeMin, and the next ones whenever its age has
// doubled. After noticeAgeMax nobody waits for it.
const (
	noticeAgeMin = 25 * time.Millisecond
	noticeAgeMax = time.Minute
)

// Timer measures a request at a replica.
type Timer struct {
	clock *Clock
	syncs *Syncs
	began wire.Instant
	// noticeAge is the age at which the next notice is due.
	noticeAge time.Duration
	// spent is not reported yet. It goes up to the readings steady, stalled and synced.
	spent                   wire.Stages
	steady, stalled, synced time.Duration
	stage                   wire.Stage
	stopped                 bool
}

// NewTimer begins to measure the request of the current event, in wire.StageQuorum.
func (c *Clock) NewTimer(syncs *Syncs) *Timer {
	if c == nil {
		return nil
	}
	t := &Timer{
		clock: c, syncs: syncs, began: c.now, noticeAge: noticeAgeMin, stage: wire.StageQuorum,
		steady: c.steady(), stalled: c.stalled, synced: syncs.read(c),
	}
	t.spent[wire.StageAdmission], t.spent[wire.StageEngine] = c.inInbox()
	return t
}

// Enter begins a stage. Admission and quorum count as log sync while the replica waits for that.
func (t *Timer) Enter(stage wire.Stage) {
	if t != nil {
		t.advance()
		t.stage = stage
	}
}

func (t *Timer) advance() {
	steady, stalled, synced := t.clock.steady(), t.clock.stalled, t.syncs.read(t.clock)
	passed := max(steady-t.steady, 0)
	if t.stage == wire.StageAdmission || t.stage == wire.StageQuorum {
		sync := min(synced-t.synced, passed)
		t.spent[wire.StageLogSync] += sync
		passed -= sync
	}
	t.spent[t.stage] += passed
	t.spent[wire.StageEngine] += stalled - t.stalled
	t.steady, t.stalled, t.synced = steady, stalled, synced
}

// Stop returns the time since the last notice, for the answer.
func (t *Timer) Stop() wire.Stages {
	t.advance()
	t.stopped = true
	return t.spent
}

// Ended reports whether the request needs no more notices.
func (t *Timer) Ended() bool { return t.stopped || t.clock.since(t.began) > noticeAgeMax }

// Notice returns the time since the last notice, if the next one is due. By notices the sender
// knows the stages of a request that it gives up.
func (t *Timer) Notice() (spent wire.Stages, due bool) {
	age := t.clock.since(t.began)
	if age < t.noticeAge {
		return spent, false
	}
	t.advance()
	spent, t.spent, t.noticeAge = t.spent, wire.Stages{}, 2*age
	return spent, true
}
