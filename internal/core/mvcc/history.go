package mvcc

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Event is one write in a shard's history.
type Event struct {
	Revision kv.Revision
	// Sub is the position of the write in its transaction, from 0.
	Sub uint32
	// KV is the version written. A deletion has only Key and ModRevision.
	KV      kv.KeyValue
	Deleted bool
}

// History yields a shard's writes with revisions in [from, to) in order; to 0 is no
// upper bound. The receiver owns them. An error ends the iteration. An entry without its
// version is kv.ErrCorrupt. A sweep leaves such entries, and gaps, so from must not be below its
// floor, and r must be a snapshot if it may go on meanwhile.
func History(
	r engine.Reader, shard kv.ShardID, from, to kv.Revision,
) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for entry, err := range historyEntries(r, shard, from, to) {
			if err != nil {
				yield(Event{}, err)
				return
			}
			event, err := entry.event(r)
			if !yield(event, err) || err != nil {
				return
			}
		}
	}
}

// historyEntry is an entry of a shard's history.
type historyEntry struct {
	rev kv.Revision
	sub uint32
	key []byte
}

// historyEntries iterates over the history without reading versions. Keys are valid
// until the next step.
func historyEntries(
	r engine.Reader, shard kv.ShardID, from, to kv.Revision,
) iter.Seq2[historyEntry, error] {
	return historyIn(r, historySpan(shard, Place{Revision: from}, to))
}

// historySpan returns the span of a history from a position on, below a revision.
func historySpan(shard kv.ShardID, from Place, to kv.Revision) keyspace.Span {
	span := keyspace.HistorySpan(shard, from.Revision, to)
	if from.Sub > 0 {
		span.Start = keyspace.HistoryKey(nil, shard, from.Revision, from.Sub)
	}
	return span
}

// historyIn is historyEntries for spans of the histories of shards, together. An entry that is in
// several of them is yielded once.
func historyIn(r engine.Reader, spans ...keyspace.Span) iter.Seq2[historyEntry, error] {
	return func(yield func(historyEntry, error) bool) {
		var cursors []*historyCursor
		for _, span := range spans {
			it, err := r.NewIter(span.Start, span.End)
			if err != nil {
				yield(historyEntry{}, err)
				return
			}
			defer func() { _ = it.Close() }()
			c := &historyCursor{iter: it}
			c.read(it.First())
			cursors = append(cursors, c)
		}
		for {
			c := slices.MinFunc(cursors, compareHistory)
			if c.ended || !yield(c.entry, c.err) || c.err != nil {
				return
			}
			for _, other := range cursors {
				if other != c && compareHistory(other, c) == 0 {
					other.read(other.iter.Next())
				}
			}
			c.read(c.iter.Next())
		}
	}
}

// historyCursor is at an entry of one shard's history, at an error, or at the end.
type historyCursor struct {
	iter  engine.Iterator
	entry historyEntry
	err   error
	ended bool
}

// read takes the result of a move.
func (c *historyCursor) read(on bool) {
	if c.entry = (historyEntry{}); !on {
		c.err = c.iter.Error()
		c.ended = c.err == nil
		return
	}
	if _, c.entry.rev, c.entry.sub, c.err = keyspace.ParseHistoryKey(c.iter.Key()); c.err == nil {
		if c.entry.key = c.iter.Value(); c.entry.key == nil {
			c.err = c.iter.Error()
		}
	}
}

// compareHistory orders cursors by their entries. Errors come first, ended ones last.
func compareHistory(a, b *historyCursor) int {
	switch {
	case a.ended:
		return 1
	case b.ended:
		return -1
	}
	return cmp.Or(cmp.Compare(a.entry.rev, b.entry.rev), cmp.Compare(a.entry.sub, b.entry.sub))
}

// event reads the version of a history entry.
func (h historyEntry) event(r engine.Reader) (Event, error) {
	s := getScratch()
	defer s.release()
	s.key = keyspace.VersionKey(s.key[:0], h.key, h.rev)
	value, err := r.Get(s.key)
	if errors.Is(err, engine.ErrNotFound) {
		return Event{}, h.lacksVersion()
	}
	if err != nil {
		return Event{}, err
	}
	v, err := keyspace.ParseVersion(value)
	if err != nil {
		return Event{}, fmt.Errorf("%q at %v: %w", h.key, h.rev, err)
	}
	written := kv.KeyValue{
		Key: bytes.Clone(h.key), Value: v.Value,
		CreateRevision: v.Create, ModRevision: h.rev, Version: v.Count, Lease: v.Lease,
	}
	return Event{Revision: h.rev, Sub: h.sub, KV: written, Deleted: v.Tombstone}, nil
}

func (h historyEntry) lacksVersion() error {
	return fmt.Errorf("%w: the history has %q at %v, the versions do not",
		kv.ErrCorrupt, h.key, h.rev)
}
