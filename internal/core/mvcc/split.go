package mvcc

import (
	"bytes"
	"errors"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Inherit copies history and lease index from one shard to a new one, as far as they
// concern Keys, the history up to and including UpTo.
type Inherit struct {
	From, To kv.ShardID
	Keys     kv.Range
	UpTo     kv.Revision
}

// Copy copies the next entries, and reads a limited number of them. It starts at the
// position that the last call returned, nil for the first call, and returns nil after
// the last entry.
func (h *Inherit) Copy(
	r engine.Reader, b engine.Batch, at []byte, entriesMax int,
) (next []byte, err error) {
	spans := indexSpans(h.From, h.UpTo+1)
	return eachIndexed(r, spans, at, entriesMax, h.copyInto(b))
}

// MoveHistory copies up to entriesMax entries of the whole history to h.To. After the last it
// deletes them all at once: the engine would rewrite the history many times for single deletions.
// Positions are as in Copy.
func (h *Inherit) MoveHistory(
	r engine.Reader, b engine.Batch, at []byte, entriesMax int,
) (next []byte, err error) {
	span := keyspace.HistorySpan(h.From, 0, 0)
	next, err = eachIndexed(r, []keyspace.Span{span}, at, entriesMax, h.copyInto(b))
	if err != nil || next != nil {
		return next, err
	}
	return nil, b.DeleteRange(span.Start, span.End)
}

// MoveLeases moves up to entriesMax entries of the lease index to h.To, and deletes those for
// other keys. Positions are as in Copy.
func (h *Inherit) MoveLeases(
	r engine.Reader, b engine.Batch, at []byte, entriesMax int,
) (next []byte, err error) {
	spans, copyEntry := []keyspace.Span{keyspace.LeaseIndexSpans(h.From)}, h.copyInto(b)
	return eachIndexed(r, spans, at, entriesMax, func(key, value, user []byte) error {
		if err := b.Delete(key); err != nil {
			return err
		}
		return copyEntry(key, value, user)
	})
}

// copyInto returns a function that copies an entry to h.To, if it concerns h.Keys.
func (h *Inherit) copyInto(b engine.Batch) func(key, value, user []byte) error {
	return func(key, value, user []byte) error {
		if !h.Keys.Contains(user) {
			return nil
		}
		return b.Set(keyspace.OfShard(bytes.Clone(key), h.To), value)
	}
}

// DetachPart deletes the keys that a transaction detaches from leases from the lease index of
// another shard.
func DetachPart(b engine.Batch, shard kv.ShardID, part Part) error {
	for i := range part.Writes {
		if w := &part.Writes[i]; w.PrevLease != 0 && w.PrevLease != w.Lease {
			if err := b.Delete(keyspace.LeaseIndexKey(nil, shard, w.PrevLease, w.Key)); err != nil {
				return err
			}
		}
	}
	return nil
}

// ForgetOthers deletes entries of a shard's history and lease index for keys that it no
// longer has. Positions are as in Copy.
func ForgetOthers(
	r engine.Reader, b engine.Batch, shard kv.ShardID, keys kv.Range, at []byte, entriesMax int,
) (next []byte, err error) {
	spans := indexSpans(shard, 0)
	return eachIndexed(r, spans, at, entriesMax, func(key, _, user []byte) error {
		if keys.Contains(user) {
			return nil
		}
		return b.Delete(key)
	})
}

// indexSpans returns the spans of the history below a revision, 0 for all, and of the
// lease index.
func indexSpans(shard kv.ShardID, below kv.Revision) []keyspace.Span {
	return []keyspace.Span{
		keyspace.HistorySpan(shard, 0, below), keyspace.LeaseIndexSpans(shard),
	}
}

// eachIndexed visits entries with their user keys, and returns the first one that it
// did not visit.
func eachIndexed(
	r engine.Reader, spans []keyspace.Span, at []byte, entriesMax int,
	visit func(key, value, user []byte) error,
) (next []byte, err error) {
	for _, span := range spans {
		if bytes.Compare(at, span.End) >= 0 {
			continue
		}
		if bytes.Compare(at, span.Start) > 0 {
			span.Start = at
		}
		it, err := r.NewIter(span.Start, span.End)
		if err != nil {
			return nil, err
		}
		for on := it.First(); on; on = it.Next() {
			if entriesMax <= 0 {
				return bytes.Clone(it.Key()), it.Close()
			}
			user := it.Value()
			if keyspace.Space(it.Key()[0]) == keyspace.SpaceLease {
				_, _, user, err = keyspace.ParseLeaseIndexKey(it.Key())
			}
			if err == nil {
				err = visit(it.Key(), it.Value(), user)
			}
			if err != nil {
				return nil, errors.Join(err, it.Close())
			}
			entriesMax -= cost.Scan(len(user))
		}
		if err := errors.Join(it.Error(), it.Close()); err != nil {
			return nil, err
		}
	}
	return nil, nil
}
