package mvcc

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// sweepStep deletes the history entries of one step, and the versions that they make superfluous.
type sweepStep struct {
	batch    engine.Batch
	versions engine.Iterator
	part     SweepPart
	done     Swept
	current  *sweptKey
	// entries counts those that were swept. keepsEntries leaves them to a range tombstone.
	entries      int
	keepsEntries bool
	// key, lower and upper are buffers.
	key, lower, upper []byte
}

// sweptKey is what the steps know of a key. Looking it up in each of them could mean to pass all of
// its deleted versions each time.
type sweptKey struct {
	key []byte
	// newest is the revision of its newest version at or below the floor, 0 if there is none.
	newest kv.Revision
	// size estimates that of a version.
	size int
}

// run sweeps the next entries of a window.
func (s *sweepStep) run(r engine.Reader, w *sweepWindow) (err error) {
	all := keyspace.VersionSpan(kv.Range{})
	if s.versions, err = r.NewIter(all.Start, all.End); err != nil {
		return err
	}
	defer func() { _ = s.versions.Close() }()
	var entries []historyEntry
	for s.done.Work < s.part.WorkMax && !w.isEmpty() {
		entries = w.take(entries[:0], s.part.WorkMax-s.done.Work)
		s.done.Work += len(entries)
		s.done.Progress += len(entries)
		if !s.part.Keys.Contains(entries[0].key) {
			continue // another shard has the key now, and its entries
		}
		if err := s.sweepKey(entries); err != nil {
			return err
		}
		if err := s.forget(entries); err != nil {
			return err
		}
	}
	return nil
}

// sweepKey deletes the superfluous versions of a key. Each history entry makes the next
// older version superfluous. For the oldest entry, that is the version which the last
// sweep has kept, without its entry.
func (s *sweepStep) sweepKey(entries []historyEntry) error {
	k, last := s.current, entries[len(entries)-1]
	if !bytes.Equal(k.key, last.key) || last.rev == k.newest {
		if err := s.lookUp(entries[0]); err != nil {
			return err
		}
	}
	if k.newest == 0 {
		return nil
	}
	for _, e := range slices.Backward(entries) { // the engine's order, in which it inserts faster
		if e.rev == k.newest {
			continue
		}
		s.key = keyspace.VersionKey(s.key[:0], e.key, e.rev)
		if err := s.drop(k.size); err != nil {
			return err
		}
	}
	if last.rev != k.newest {
		return nil
	}
	return s.sweepBelow(entries, k.size)
}

// lookUp makes the key of e the current one, and moves to its newest version at or below the floor.
func (s *sweepStep) lookUp(e historyEntry) error {
	newest, found, err := s.seek(e.key)
	*s.current = sweptKey{key: e.key, newest: newest}
	if found {
		s.current.size, err = s.typicalSize(e, newest)
	}
	return err
}

// typicalSize estimates the size of e's version by the size of the newest version,
// where the iterator is, or if that is a tombstone, of the one before.
func (s *sweepStep) typicalSize(e historyEntry, newest kv.Revision) (int, error) {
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
func (s *sweepStep) atTombstone() (bool, error) {
	if isLong(s.versions) {
		return false, nil
	}
	v, err := keyspace.ParseVersion(s.versions.Value())
	return v.Tombstone, err
}

// seek moves to the newest version of key at or below the floor, and returns its
// revision. It bounds the iterator to that key: on its way to the next one, the engine would
// step over all versions that the sweep has deleted between them.
func (s *sweepStep) seek(key []byte) (at kv.Revision, found bool, err error) {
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
func (s *sweepStep) sweepBelow(entries []historyEntry, size int) error {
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
func (s *sweepStep) sweepLeft(entries []historyEntry) error {
	s.key = keyspace.VersionKey(s.key[:0], entries[0].key, min(s.part.Since, entries[0].rev))
	if !s.versions.SeekGE(s.key) {
		return s.versions.Error()
	}
	return s.dropUnlisted(entries)
}

// dropUnlisted deletes the version at the iterator, unless one of entries is for it.
func (s *sweepStep) dropUnlisted(entries []historyEntry) error {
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
func (s *sweepStep) drop(size int) error {
	s.done.Versions++
	s.done.VersionBytes += int64(size)
	return s.batch.Delete(s.key)
}

// forget counts, and unless they are kept deletes, those of entries that are below the floor.
func (s *sweepStep) forget(entries []historyEntry) error {
	for _, e := range entries {
		if e.rev == s.part.Floor {
			break
		}
		s.key = keyspace.HistoryKey(s.key[:0], s.part.Shard, e.rev, e.sub)
		s.done.HistoryBytes += int64(len(s.key) + len(e.key))
		if s.entries++; s.keepsEntries {
			continue
		}
		if err := s.batch.Delete(s.key); err != nil {
			return err
		}
	}
	return nil
}
