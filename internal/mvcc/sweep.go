package mvcc

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
)

// Place is a position in a shard's history.
type Place struct {
	Revision kv.Revision
	Sub      uint32
}

// SweepPart is one step of a sweep: it reads up to EntriesMax history entries from From
// on, up to and including Floor.
type SweepPart struct {
	From  Place
	Floor kv.Revision
	// Since is the floor of the last completed sweep, else 0. Below it each key has at
	// most one version, so that the sweep need not look for more among deleted versions
	// that the engine may still keep.
	Since      kv.Revision
	EntriesMax int
	// PointDeletes is that of the last step's result.
	PointDeletes int
}

// Swept is the result of one step.
type Swept struct {
	// Next is where the next step starts. Done means that no entry below the floor is
	// left.
	Next Place
	Done bool
	// Entries were read, and Versions deleted. VersionBytes estimates the size of their
	// keys and values: each value counts as long as the key's newest one, or the one
	// before its deletion. HistoryBytes is the size of the deleted entries.
	Entries, Versions          int
	VersionBytes, HistoryBytes int64
	// PointDeletes counts the deleted history entries that no range tombstone covers yet.
	PointDeletes int
}

// Sweep carries out one step of a sweep. It deletes what no read and no watch at Floor
// or above can see:
//
//	versions      all of a key but the newest at or below Floor, and that one
//	              too if it is a tombstone below Floor
//	history       entries below Floor
//
// A sweep starts at the beginning of the history, or at the floor of the last sweep.
// All its steps have the same floor. It may be cancelled and started again, also with a
// higher floor: versions that it did not reach still have their entries, and versions
// without one are older than those with one. So it costs one seek for each key among
// the entries, whatever else is stored.
//
// No write may get a revision at or below Floor from the first step on. b gets the
// deletions; commit it before the next step. Sweep returns kv.ErrCorrupt for
// undecodable data.
func Sweep(r engine.Reader, b engine.Batch, shard kv.ShardID, part SweepPart) (Swept, error) {
	s := sweeper{batch: b, shard: shard, part: part}
	if err := s.walk(r); err != nil {
		return Swept{}, err
	}
	all := keyspace.VersionSpan(kv.Range{})
	var err error
	if s.versions, err = r.NewIter(all.Start, all.End); err != nil {
		return Swept{}, err
	}
	defer func() { _ = s.versions.Close() }()
	if err := s.sweepKeys(); err != nil {
		return Swept{}, err
	}
	return s.done, s.forget()
}

// sweeper carries out one step of a sweep.
type sweeper struct {
	batch    engine.Batch
	versions engine.Iterator
	shard    kv.ShardID
	part     SweepPart
	// entries are the history entries of this step.
	entries []historyEntry
	done    Swept
	// key, lower and upper are buffers.
	key, lower, upper []byte
}

// walk reads the history entries of this step.
func (s *sweeper) walk(r engine.Reader) error {
	var keys arena
	for e, err := range historyIn(r, historySpan(s.shard, s.part.From, s.part.Floor+1)) {
		switch {
		case err != nil:
			return err
		case len(s.entries) == s.part.EntriesMax:
			last := s.entries[len(s.entries)-1]
			s.done.Next = Place{last.rev, last.sub + 1}
			return nil
		}
		keys.reserve(len(e.key))
		e.key = keys.clone(e.key)
		s.entries = append(s.entries, e)
	}
	s.done.Done, s.done.Next = true, Place{Revision: s.part.Floor}
	return nil
}

// sweepKeys sweeps in key order, which is cheaper for engines.
func (s *sweeper) sweepKeys() error {
	byKey := slices.Clone(s.entries)
	slices.SortStableFunc(byKey, func(a, b historyEntry) int {
		return cmp.Or(bytes.Compare(a.key, b.key), cmp.Compare(a.rev, b.rev))
	})
	for len(byKey) > 0 {
		n := 1
		for n < len(byKey) && bytes.Equal(byKey[n].key, byKey[0].key) {
			n++
		}
		if err := s.sweepKey(byKey[:n]); err != nil {
			return err
		}
		byKey = byKey[n:]
	}
	return nil
}

// sweepKey deletes the superfluous versions of a key. Each history entry makes the next
// older version superfluous. For the oldest entry, that is the version which the last
// sweep has kept, without its entry.
func (s *sweeper) sweepKey(entries []historyEntry) error {
	newest, found, err := s.seek(entries[0].key)
	if err != nil || !found {
		return err
	}
	size, err := s.typicalSize(entries[0], newest)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if e.rev == newest {
			return s.sweepBelow(entries, size)
		}
		s.key = keyspace.VersionKey(s.key[:0], e.key, e.rev)
		if err := s.drop(size); err != nil {
			return err
		}
	}
	return nil
}

// typicalSize estimates the size of e's version by the size of the newest version,
// where the iterator is, or if that is a tombstone, of the one before.
func (s *sweeper) typicalSize(e historyEntry, newest kv.Revision) (int, error) {
	size := len(s.versions.Key()) + s.versions.ValueBytes()
	tombstone, err := s.atTombstone()
	if err != nil || !tombstone || e.rev >= newest {
		return size, err
	}
	if s.versions.Next() {
		size = len(s.versions.Key()) + s.versions.ValueBytes()
	}
	// Not Prev: from the iterator's bound, Pebble would step back over all of a large batch.
	s.key = keyspace.VersionKey(s.key[:0], e.key, newest)
	if !s.versions.SeekGE(s.key) {
		return 0, s.versions.Error()
	}
	return size, nil
}

// atTombstone reports whether the iterator is at a tombstone.
func (s *sweeper) atTombstone() (bool, error) {
	if isLong(s.versions) {
		return false, nil
	}
	v, err := keyspace.ParseVersion(s.versions.Value())
	return v.Tombstone, err
}

// seek moves to the newest version of key at or below the floor, and returns its
// revision. It bounds the iterator to that key: on its way to the next one, the engine would
// step over all versions that the sweep has deleted between them.
func (s *sweeper) seek(key []byte) (at kv.Revision, found bool, err error) {
	s.lower = keyspace.VersionPrefix(s.lower[:0], key)
	s.upper = keyspace.AfterVersions(append(s.upper[:0], s.lower...))
	s.versions.SetBounds(s.lower, s.upper)
	s.key = keyspace.VersionKey(s.key[:0], key, s.part.Floor)
	if !s.versions.SeekGE(s.key) {
		return 0, false, s.versions.Error()
	}
	_, at, err = keyspace.SplitVersionKey(s.versions.Key())
	return at, err == nil, err
}

// sweepBelow deletes the versions below the iterator's, which is the last of entries,
// and that one too if it is a tombstone that nobody can see. The other versions with
// entries in this step are deleted already.
func (s *sweeper) sweepBelow(entries []historyEntry, size int) error {
	last := entries[len(entries)-1]
	tombstone, err := s.atTombstone()
	if err != nil {
		return err
	}
	if tombstone && last.rev < s.part.Floor {
		s.key = append(s.key[:0], s.versions.Key()...)
		if err := s.drop(size); err != nil {
			return err
		}
	}
	if s.part.Since > 0 {
		return s.sweepLeft(entries)
	}
	for s.versions.Next() {
		if err := s.dropUnlisted(entries); err != nil {
			return err
		}
	}
	return s.versions.Error()
}

// sweepLeft deletes the one version of a key that the last sweep has left.
func (s *sweeper) sweepLeft(entries []historyEntry) error {
	s.key = keyspace.VersionKey(s.key[:0], entries[0].key, min(s.part.Since, entries[0].rev))
	if !s.versions.SeekGE(s.key) {
		return s.versions.Error()
	}
	return s.dropUnlisted(entries)
}

// dropUnlisted deletes the version at the iterator, unless one of entries is for it.
func (s *sweeper) dropUnlisted(entries []historyEntry) error {
	_, at, err := keyspace.SplitVersionKey(s.versions.Key())
	if err != nil || hasEntry(entries, at) {
		return err
	}
	s.key = append(s.key[:0], s.versions.Key()...)
	return s.drop(len(s.key) + s.versions.ValueBytes())
}

// hasEntry reports whether entries, which are ascending, include rev.
func hasEntry(entries []historyEntry, rev kv.Revision) bool {
	_, found := slices.BinarySearchFunc(entries, rev, func(e historyEntry, rev kv.Revision) int {
		return cmp.Compare(e.rev, rev)
	})
	return found
}

// drop deletes the version at s.key.
func (s *sweeper) drop(size int) error {
	s.done.Versions++
	s.done.VersionBytes += int64(size)
	return s.batch.Delete(s.key)
}

// pointDeletesMax is how many history entries are deleted one by one before a range tombstone
// covers them, so that the engine can drop them together. One for each step would cost far more:
// after each, Pebble sorts all range tombstones of its memtable again.
const pointDeletesMax = 16 << 10

// forget deletes the history entries below the floor.
func (s *sweeper) forget() error {
	s.done.Entries = len(s.entries)
	n, _ := slices.BinarySearchFunc(s.entries, s.part.Floor,
		func(e historyEntry, floor kv.Revision) int { return cmp.Compare(e.rev, floor) })
	for _, e := range s.entries[:n] {
		s.key = keyspace.HistoryKey(s.key[:0], s.shard, e.rev, e.sub)
		s.done.HistoryBytes += int64(len(s.key) + len(e.key))
		if err := s.batch.Delete(s.key); err != nil {
			return err
		}
	}
	s.done.PointDeletes = s.part.PointDeletes + n
	if n == 0 || s.done.PointDeletes < pointDeletesMax {
		return nil
	}
	s.done.PointDeletes = 0
	last := s.entries[n-1]
	return s.batch.DeleteRange(keyspace.HistorySpan(s.shard, 0, 0).Start,
		keyspace.HistoryKey(nil, s.shard, last.rev, last.sub+1))
}
