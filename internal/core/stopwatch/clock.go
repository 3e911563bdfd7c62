// Package stopwatch divides the latency of requests into stages (decision 48).
//
//	worker with the call                     worker with the replica
//	Account <── notices, then the answer ─── Timer <── the replica's Syncs
//	   └─ Clock                                └─ Clock
//
// Each value belongs to one worker, whose caller tells the Clock the time. A nil Clock measures
// nothing: its timers and accounts are nil, and ignore what they are told.
//
// Invariants:
//
//  1. No decision of the core depends on a measurement.
//  2. Only durations pass between nodes, so their clocks need not agree.
//  3. The stages of an Account add up to its age, also if it waits for several shards at once.
package stopwatch

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
)

// stallMin is the length from which on a pass is a stall: it counts as engine time for all
// requests of the worker. Shorter passes only overlap with what these wait for.
const stallMin = 5 * time.Millisecond

// Clock is a worker's time. It stands still during a pass.
type Clock struct {
	now wire.Instant
	// stalled is the sum of all stalls. lastStall is the part of it since the last pass began.
	stalled, lastStall time.Duration
	// queued is how long the current event has waited for the worker.
	queued time.Duration
}

// BeginPass sets the time. The worker has just spent prefetch on reading ahead.
func (c *Clock) BeginPass(now wire.Instant, prefetch time.Duration) {
	c.now = now
	c.noteBusy(prefetch)
}

// EndPass takes the length of the pass.
func (c *Clock) EndPass(took time.Duration) {
	c.lastStall = 0
	c.noteBusy(took)
}

func (c *Clock) noteBusy(took time.Duration) {
	if took >= stallMin {
		c.stalled += took
		c.lastStall += took
	}
}

// Arrived tells when the next event was queued for the worker; 0 is now.
func (c *Clock) Arrived(at wire.Instant) {
	if c.queued = 0; at != 0 {
		c.queued = c.since(at)
	}
}

func (c *Clock) since(at wire.Instant) time.Duration { return max(time.Duration(c.now-at), 0) }

// steady returns the time without stalls.
func (c *Clock) steady() time.Duration { return time.Duration(c.now) - c.stalled }

// inInbox divides the time for which the current event was queued.
func (c *Clock) inInbox() (admission, engine time.Duration) {
	engine = min(c.queued, c.lastStall)
	return c.queued - engine, engine
}

// Syncs adds up the time in which a replica can't apply its next entry, because its own log has
// not synced it.
type Syncs struct {
	waiting      bool
	total, since time.Duration
}

// Set tells whether the replica waits for its log from now on.
func (s *Syncs) Set(c *Clock, waiting bool) {
	if c != nil {
		*s = Syncs{waiting: waiting, total: s.read(c), since: c.steady()}
	}
}

func (s *Syncs) read(c *Clock) time.Duration {
	if s.waiting {
		return s.total + max(c.steady()-s.since, 0)
	}
	return s.total
}
