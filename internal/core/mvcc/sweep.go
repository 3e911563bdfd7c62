package mvcc

import (
	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Place is a position in a shard's history.
type Place struct {
	Revision kv.Revision
	Sub      uint32
}

// SweepPart tells what a step of a sweep does.
type SweepPart struct {
	Shard kv.ShardID
	// Keys are those that the shard has now. A split may have taken some since the last step.
	Keys  kv.Range
	Floor kv.Revision
	// Since is the floor of the last completed sweep, else 0. Below it each key has at
	// most one version, so that the sweep need not look for more among deleted versions
	// that the engine may still keep.
	Since kv.Revision
	// WorkMax bounds Swept.Work, and WindowBytes the memory that is held between steps.
	WorkMax, WindowBytes int
	// LongWindow is the number of entries from which on a window is long, 0 for never.
	LongWindow int
}

// Swept is the result of one step.
type Swept struct {
	// Done means that no entry below the floor is left.
	Done bool
	// Work counts the entries that were swept, and one for each cost.Seek that were read. Long
	// keys count as several reads there, but not in Progress.
	Work, Progress int
	// Versions were deleted. VersionBytes estimates the size of their keys and values: each
	// value counts as long as the key's newest one, or the one before its deletion. HistoryBytes is
	// the size of the swept entries. A new Sweeper may count those of a long window again.
	Versions                   int
	VersionBytes, HistoryBytes int64
}

const (
	// windowStoredMax bounds the size of a window's entries in the engine. A new Sweeper reads
	// them again.
	windowStoredMax = 64 << 20
	// uncoveredMax is how many entries are swept before a range tombstone covers them, so that the
	// engine can drop them together. Many would cost far more: after each, Pebble sorts all range
	// tombstones of its memtable again.
	uncoveredMax = 16 << 10
)

// Sweeper deletes, step by step, what no read and no watch at a floor or above can see:
//
//	versions      all of a key but the newest at or below the floor, and that one
//	              too if it is a tombstone below the floor
//	history       entries below the floor
//
// It reads a window of the history into memory, and sweeps that in the order of the keys. So it
// costs one seek for each key of a window, whatever else is stored. The entries of a short window
// are deleted with their versions. Those of a long one stay until a range tombstone deletes them.
//
// The zero value starts at the beginning of the history, a later sweep at the floor of the last.
// All steps of a sweep have the same floor. A Sweeper may be replaced by a new one at any time,
// also with a higher floor: versions that it did not reach still have their entries, and a key's
// versions without one are older than those with one. An entry without a version does no harm.
type Sweeper struct {
	window sweepWindow
	// next is where the window ends. full tells that it takes no more entries, last that there
	// are none up to the floor.
	next       Place
	full, last bool
	// current is the key that was swept last.
	current sweptKey
	// uncovered counts the entries that were swept since the last range tombstone.
	uncovered int
}

// WindowBytes returns how much memory the Sweeper holds.
func (s *Sweeper) WindowBytes() int { return s.window.bytes }

// Step carries out one step. No write may get a revision at or below the floor from the first step
// on. b gets the deletions; commit it before the next step. Step returns kv.ErrCorrupt for
// undecodable data.
func (s *Sweeper) Step(r engine.Reader, b engine.Batch, part SweepPart) (Swept, error) {
	step := sweepStep{batch: b, part: part, current: &s.current}
	if !s.full {
		before := s.window.entries
		reads, err := s.fill(r, &part)
		step.done.Progress = (s.window.entries - before) / cost.Seek
		if step.done.Work = min(reads/cost.Seek, part.WorkMax); err != nil || !s.full {
			return step.done, err
		}
	}
	step.keepsEntries = part.LongWindow > 0 && s.window.entries >= part.LongWindow
	if err := step.run(r, &s.window); err != nil {
		return Swept{}, err
	}
	s.uncovered += step.entries
	if !s.window.isEmpty() {
		return step.done, s.coverMany(b, part.Shard, Place{Revision: s.window.takenBelow()})
	}
	swept, next := s.next, s.next
	if s.last || swept.Revision == part.Floor {
		swept = Place{Revision: part.Floor} // the entries of the floor stay
	}
	if step.done.Done = s.last; s.last {
		next = swept
	}
	*s = Sweeper{next: next, uncovered: s.uncovered}
	if step.keepsEntries {
		return step.done, s.cover(b, part.Shard, swept)
	}
	return step.done, s.coverMany(b, part.Shard, swept)
}

// fill adds the next entries to the window, and returns how many reads they count as. It takes as
// many as the rest of the step can sweep, however little memory it may hold.
func (s *Sweeper) fill(r engine.Reader, part *SweepPart) (reads int, _ error) {
	w, least := &s.window, max(part.WorkMax-part.WorkMax/cost.Seek, 1)
	for e, err := range historyIn(r, historySpan(part.Shard, s.next, part.Floor+1)) {
		s.full = w.stored >= windowStoredMax || w.entries >= least && w.bytes > part.WindowBytes
		if err != nil || s.full || reads >= part.WorkMax*cost.Seek {
			return reads, err
		}
		w.add(e)
		s.next, reads = Place{e.rev, e.sub + 1}, reads+cost.Scan(len(e.key))
	}
	s.full, s.last = true, true
	return reads, nil
}

// coverMany is cover, if that is worth it.
func (s *Sweeper) coverMany(b engine.Batch, shard kv.ShardID, below Place) error {
	if s.uncovered < uncoveredMax || below.Revision == 0 {
		return nil
	}
	return s.cover(b, shard, below)
}

// cover writes a range tombstone for the history below a place, all of which is swept.
func (s *Sweeper) cover(b engine.Batch, shard kv.ShardID, below Place) error {
	s.uncovered = 0
	return b.DeleteRange(keyspace.HistorySpan(shard, 0, 0).Start,
		keyspace.HistoryKey(nil, shard, below.Revision, below.Sub))
}
