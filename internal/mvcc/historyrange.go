package mvcc

import (
	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
)

// HistoryRange selects a part of a shard's history: the writes to Keys with revisions
// above After, up to and including UpTo.
type HistoryRange struct {
	After, UpTo kv.Revision
	Keys        kv.Range
	// EntriesMax limits the history entries read, BytesMax the size of their keys and
	// values. Reading continues to the end of the revision at which it reaches a limit,
	// unless Inside is set.
	EntriesMax, BytesMax int
	// Inside lets reading stop inside a revision. From is then where the next read
	// starts; the zero Place is the first one above After.
	Inside bool
	From   Place
}

// start returns the place of the first entry to read.
func (s *HistoryRange) start() Place {
	if s.From == (Place{}) {
		return Place{Revision: s.After + 1}
	}
	return s.From
}

// ReadHistory reads a part of the history up to its limits. It returns all events up to
// and including upTo, and if next is not zero, also those before next. It reads only
// the versions of Keys. The caller owns the events. It returns kv.ErrCorrupt for
// undecodable data.
func ReadHistory(
	r engine.Reader, shard kv.ShardID, s HistoryRange,
) (events []Event, upTo kv.Revision, next Place, err error) {
	entries, bytes := 0, 0
	whole, last := s.After, s.After
	for entry, err := range historyFrom(r, shard, s.start(), s.UpTo+1) {
		if err != nil {
			return nil, 0, next, err
		}
		full := entries > 0 && (entries >= s.EntriesMax || bytes >= s.BytesMax)
		switch {
		case entry.rev > last && full:
			return events, last, next, nil
		case entry.rev > last:
			whole, last = last, entry.rev
		case full && s.Inside:
			return events, whole, Place{entry.rev, entry.sub}, nil
		}
		entries++
		if !s.Keys.Contains(entry.key) {
			continue
		}
		event, err := entry.event(r)
		if err != nil {
			return nil, 0, next, err
		}
		bytes += len(event.KV.Key) + len(event.KV.Value)
		events = append(events, event)
	}
	return events, s.UpTo, next, nil
}
