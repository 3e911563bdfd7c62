package mvcc

import (
	"bytes"
	"cmp"
	"iter"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// HistoryRange selects a part of a shard's history: the writes to Keys with revisions
// above After, up to and including UpTo.
type HistoryRange struct {
	After, UpTo kv.Revision
	Keys        kv.Range
	// Needed, unless empty, leaves out the keys that are not in it.
	Needed kv.RangeSet
	// EntriesMax limits the history entries read, BytesMax the size of their keys and
	// values. Reading continues to the end of the revision at which it reaches a limit,
	// unless Inside is set.
	EntriesMax, BytesMax int
	// Inside lets reading stop inside a revision. From is then where the next read
	// starts; the zero Place is the first one above After.
	Inside bool
	From   Place
	// Giver, unless 0, is a merged shard under whose name a part of the history is still stored:
	// from Unmoved on, the position of MoveHistory. A restart resets the position, so some entries
	// may be under both names.
	Giver   kv.ShardID
	Unmoved []byte
	// only, unless nil, has all revisions at which Keys were written: see Narrow.
	only []kv.Revision
}

func (s *HistoryRange) selects(key []byte) bool {
	return s.Keys.Contains(key) && (len(s.Needed) == 0 || s.Needed.Contains(key))
}

// Narrow finds the revisions at which Keys were written, so that ReadHistory reads no others.
// It keeps the first revisionsMax of them, and lowers UpTo to match. It looks at the versions
// instead of the history, and gives up with false after stepsMax of them.
func (s *HistoryRange) Narrow(r engine.Reader, stepsMax, revisionsMax int) (bool, error) {
	span := keyspace.VersionSpan(s.Keys)
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return false, err
	}
	defer func() { _ = it.Close() }()
	only := []kv.Revision{}
	for on := it.First(); on; stepsMax-- {
		prefix, rev, err := keyspace.SplitVersionKey(it.Key())
		switch {
		case err != nil || stepsMax == 0:
			return false, err
		case rev <= s.After || rev < s.From.Revision: // and so are the key's other versions
			on = it.NextUserKey(keyspace.AfterVersions(bytes.Clone(prefix)))
			continue
		case rev <= s.UpTo:
			only = append(only, rev)
		}
		on = it.Next()
	}
	if err := it.Error(); err != nil {
		return false, err
	}
	slices.Sort(only)
	if s.only = slices.Compact(only); len(s.only) > revisionsMax {
		s.only, s.UpTo = s.only[:revisionsMax], s.only[revisionsMax-1]
	}
	return true, nil
}

// entries iterates over the history of the revisions, for all keys.
func (s *HistoryRange) entries(r engine.Reader, shard kv.ShardID) iter.Seq2[historyEntry, error] {
	if s.only == nil {
		return s.allEntries(r, shard)
	}
	return func(yield func(historyEntry, error) bool) {
		for _, rev := range s.only {
			one := HistoryRange{After: rev - 1, UpTo: rev, Giver: s.Giver, Unmoved: s.Unmoved}
			if rev == s.From.Revision {
				one.From = s.From
			}
			for entry, err := range one.allEntries(r, shard) {
				if !yield(entry, err) || err != nil {
					return
				}
			}
		}
	}
}

func (s *HistoryRange) allEntries(
	r engine.Reader, shard kv.ShardID,
) iter.Seq2[historyEntry, error] {
	start := cmp.Or(s.From, Place{Revision: s.After + 1})
	own := historySpan(shard, start, s.UpTo+1)
	if s.Giver == 0 {
		return historyIn(r, own)
	}
	given := historySpan(s.Giver, start, s.UpTo+1)
	if bytes.Compare(s.Unmoved, given.Start) > 0 {
		given.Start = slices.MinFunc([][]byte{s.Unmoved, given.End}, bytes.Compare)
	}
	return historyIn(r, own, given)
}

// ReadHistory reads a part of the history up to its limits. It returns all events up to
// and including upTo, and if next is not zero, also those before next. It reads only
// the versions of Keys. The caller owns the events. It returns kv.ErrCorrupt for
// undecodable data.
func ReadHistory(
	r engine.Reader, shard kv.ShardID, s HistoryRange,
) (events []Event, upTo kv.Revision, next Place, err error) {
	entries, size := 0, 0
	whole, last := s.After, s.After
	for entry, err := range s.entries(r, shard) {
		if err != nil {
			return nil, 0, next, err
		}
		full := entries > 0 && (entries >= s.EntriesMax || size >= s.BytesMax)
		switch {
		case entry.rev > last && full:
			return events, last, next, nil
		case entry.rev > last:
			whole, last = last, entry.rev
		case full && s.Inside:
			return events, whole, Place{entry.rev, entry.sub}, nil
		}
		entries++
		if !s.selects(entry.key) {
			continue
		}
		event, err := entry.event(r)
		if err != nil {
			return nil, 0, next, err
		}
		size += len(event.KV.Key) + len(event.KV.Value)
		events = append(events, event)
	}
	return events, s.UpTo, next, nil
}

// NextWrite returns the lowest revision above after at which a key of a range was written,
// kv.RevisionMax if there is none. It looks at the keys instead of the history, and gives up
// with 0 if there are more than keysMax.
func NextWrite(
	r engine.Reader, keys kv.Range, after kv.Revision, keysMax int,
) (kv.Revision, error) {
	span := keyspace.VersionSpan(keys)
	it, err := r.NewIter(span.Start, span.End)
	if err != nil {
		return 0, err
	}
	defer func() { _ = it.Close() }()
	next := kv.RevisionMax
	var prefix, target []byte
	for on := it.First(); on; on = it.NextUserKey(keyspace.AfterVersions(prefix)) {
		if keysMax--; keysMax < 0 {
			return 0, nil
		}
		current, rev, err := keyspace.SplitVersionKey(it.Key())
		if err != nil {
			return 0, err
		}
		if prefix = append(prefix[:0], current...); rev <= after {
			continue
		}
		// Versions are stored from the newest to the oldest.
		target = keyspace.AppendRevision(append(target[:0], prefix...), after)
		if !it.SeekLT(target) || !bytes.HasPrefix(it.Key(), prefix) {
			return 0, it.Error()
		}
		if _, rev, err = keyspace.SplitVersionKey(it.Key()); err != nil {
			return 0, err
		}
		next = min(next, rev)
	}
	return next, it.Error()
}
