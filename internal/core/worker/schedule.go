package worker

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// schedule chooses the replicas that a pass looks at, and divides the time for their
// background work: long reads, the removal of compacted versions, and counting keys.
//
// Only replicas that may have work are active, so that idle ones cost nothing. A
// replica does nothing by itself: one without work in a whole pass has none until the
// next input or tick.
type schedule struct {
	// active has the replicas in the order in which they were woken.
	active []*replica.Replica
	// touched has an entry for each active replica, true if it had an input or did
	// something since the pass began.
	touched map[kv.ShardID]bool
	// read, sweep and count are the indexes in active where a long read, a sweep or
	// the counting of keys was last continued.
	read, sweep, count int
	// sweepsLeft and countsLeft are the effort that sweeps and counting keys may still take
	// before the next tick: see replica.EffortMax.
	sweepsLeft, countsLeft int
	// inputs counts the requests, messages and saves since the last tick. loaded tells that
	// there were many before it, or that the engine is strained.
	// hurry tells that a disk is full: sweeps come first all the same, and a split or merge that
	// they may wait for is not slowed down.
	inputs                  int
	loaded, strained, hurry bool
	windows                 sweepWindows
	copying
}

// copying divides the time for copying history between replicas.
type copying struct {
	// at is the index in active where copying was last continued. It goes on at next.
	at   int
	next wire.Instant
	// began is the time of the last pass, if a rest has to follow it. That ends at restUntil.
	began, restUntil wire.Instant
	// written counts the versions that were applied since copying last had its turn.
	written int64
}

const (
	// readPartsMax bounds the parts of long reads in a pass.
	readPartsMax = 4
	// sweepsPerTick bounds the time for removing compacted versions: a part takes about
	// a millisecond if it reads from the disk, and a tick is 50 ms. countsPerTick does
	// the same for counting keys after a start.
	sweepsPerTick = 32
	countsPerTick = 32
	// A worker with loadedInputs between two ticks leaves its time to clients. It sweeps
	// sweepsLoaded parts, and more only to keep up with the writes.
	loadedInputs = 20
	sweepsLoaded = 2
	// copyPartsMax parts of history are copied in each copyInterval. A worker that copied
	// without a pause would keep the node's other goroutines from the processors, and requests
	// would take hundreds of milliseconds.
	copyPartsMax = 5
	copyInterval = wire.Instant(4 * time.Millisecond)
	// That is too much for a slow or busy machine. So the worker also rests copyRests times as long
	// as the pass took, up to copyRestMax (decision 40).
	copyRests   = 4
	copyRestMax = wire.Instant(40 * time.Millisecond)
	// Under bulk writes a pass takes much longer than copyInterval, and a shard would grow faster
	// than it is split. So a part, of 100 entries, is copied for each writesPerPart versions, up to
	// copyPartsBulk at a time.
	writesPerPart = 25
	copyPartsBulk = 40
	// movePartsLoaded is for a merge on a loaded worker: unlike a split, it need not keep up with
	// the writes. One part is so short that no rest follows.
	movePartsLoaded = 1
	// copyIntervalStrained is the interval of a single part while the engine is strained.
	copyIntervalStrained = wire.Instant(10 * time.Millisecond)
)

func (s *schedule) activate(r *replica.Replica) {
	if _, ok := s.touched[r.Shard()]; !ok {
		s.active = append(s.active, r)
	}
	s.touched[r.Shard()] = true
}

func (s *schedule) isActive(r *replica.Replica) bool {
	_, ok := s.touched[r.Shard()]
	return ok
}

// remove removes a deleted replica.
func (s *schedule) remove(r *replica.Replica) {
	s.active = without(s.active, r)
	delete(s.touched, r.Shard())
	s.windows.note(r.Shard(), 0)
}

// without removes a replica from a list.
func without(list []*replica.Replica, r *replica.Replica) []*replica.Replica {
	return slices.DeleteFunc(list, func(a *replica.Replica) bool { return a == r })
}

// noteInput counts a request, a message or a save.
func (s *schedule) noteInput() { s.inputs++ }

// tick allows background work until the next tick.
func (s *schedule) tick() {
	s.sweepsLeft, s.countsLeft = sweepsPerTick*replica.EffortMax, countsPerTick*replica.EffortMax
	s.loaded, s.inputs = (s.inputs >= loadedInputs || s.strained) && !s.hurry, 0
}

// beginPass resets touched.
func (s *schedule) beginPass() {
	for _, r := range s.active {
		s.touched[r.Shard()] = false
	}
}

// endPass removes the replicas from active that did nothing in this pass.
func (s *schedule) endPass() {
	left := s.active[:0]
	for _, r := range s.active {
		if s.touched[r.Shard()] || r.Busy() {
			left = append(left, r)
		} else {
			delete(s.touched, r.Shard())
		}
	}
	clear(s.active[len(left):])
	s.active = left
}

// work does some background work. It reports whether there may be more to do before the
// next tick.
func (s *schedule) work(now wire.Instant, out *replica.Output) bool {
	s.copyHistory(now, out)
	more := s.continueReads(now, out)
	more = s.sweepVersions() || more
	return s.countKeys() || more || s.copying.began != 0 // the next pass tells how long it took
}

// copyHistory copies some history of the next replica that splits or merges.
func (s *schedule) copyHistory(now wire.Instant, out *replica.Output) {
	c := &s.copying
	if c.began != 0 {
		c.began, c.restUntil = 0, now+min(copyRests*(now-c.began), copyRestMax)
	}
	if now < s.nextCopy() {
		return
	}
	usual := min(max(int(c.written/writesPerPart), copyPartsMax), copyPartsBulk)
	c.written = 0
	for range s.active {
		c.at = (c.at + 1) % len(s.active)
		r, copied, parts, interval := s.active[c.at], 0, usual, copyInterval
		if s.strained && !s.hurry {
			parts, interval = 1, copyIntervalStrained
		} else if s.loaded && r.MovesHistory() {
			parts = movePartsLoaded
		}
		for copied < parts && r.CopyHistory(out) {
			copied++
		}
		if copied > 0 {
			s.activate(r)
			if c.next = now + interval; parts > 1 {
				c.began = now
			}
			return
		}
	}
}

// nextCopy returns when copying may go on. A full disk and many writes end the rest.
func (s *schedule) nextCopy() wire.Instant {
	c := &s.copying
	if s.hurry || c.written >= copyPartsMax*writesPerPart {
		return c.next
	}
	return max(c.next, c.restUntil)
}

// copyAt returns when copyHistory should be called again, 0 if there is nothing to copy.
func (s *schedule) copyAt(now wire.Instant) wire.Instant {
	if !slices.ContainsFunc(s.active, (*replica.Replica).HasHistoryToCopy) {
		return 0
	}
	return max(s.nextCopy(), now+1)
}

// hasLongWork reports whether there is long work to continue: see replica.Replica.Work.
func (s *schedule) hasLongWork() bool {
	return slices.ContainsFunc(s.active, (*replica.Replica).HasWork)
}

// continueReads runs the next parts of long reads, one replica after the other. It
// reports whether there may be more.
func (s *schedule) continueReads(now wire.Instant, out *replica.Output) bool {
	parts := 0
	for range s.active {
		s.read = (s.read + 1) % len(s.active)
		if r := s.active[s.read]; r.Work(now, out) {
			s.activate(r)
			parts++
		}
		if parts == readPartsMax {
			break
		}
	}
	return parts > 0
}

// sweepVersions deletes some compacted versions. It reports whether there may be more to do
// before the next tick.
func (s *schedule) sweepVersions() bool {
	return s.inTurn(&s.sweep, &s.sweepsLeft, func(r *replica.Replica) bool {
		free := !s.loaded || s.sweepsLeft > (sweepsPerTick-sweepsLoaded)*replica.EffortMax
		c := r.Compaction()
		swept := (free || c.Lags()) && c.Sweep(s.windows.room(r.Shard()))
		s.windows.note(r.Shard(), c.WindowBytes())
		return swept
	})
}

// countKeys counts some keys of replicas that lack counts. It reports whether there may be
// more to do before the next tick.
func (s *schedule) countKeys() bool {
	return s.inTurn(&s.count, &s.countsLeft, (*replica.Replica).CountKeys)
}

// inTurn lets the replicas after the one at an index work, until they have done a whole
// part or no effort is left. It reports whether any did.
func (s *schedule) inTurn(at, left *int, work func(*replica.Replica) bool) bool {
	spent := 0
	for range s.active {
		if *left <= 0 || spent >= replica.EffortMax {
			break
		}
		*at = (*at + 1) % len(s.active)
		if r := s.active[*at]; work(r) {
			s.activate(r)
			spent, *left = spent+r.Effort(), *left-r.Effort()
		}
	}
	return spent > 0
}
