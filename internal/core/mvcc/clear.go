package mvcc

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ErrManyKeys refuses to delete a range with more keys than View.ClearedMax. Clear can
// delete it instead.
var ErrManyKeys = errors.New("mvcc: the range holds too many keys to be deleted by one effect")

// Clear is the effect that deletes any number of keys in a range without listing them.
// The range must be locked: the leader finds the keys part by part (ReadClear), and
// each part goes through the log as writes.
type Clear struct {
	// Sub is the position of the first deletion in the transaction.
	Sub uint32
}

// ClearableMax is the maximum number of keys that a transaction can clear, over all
// shards. It leaves enough positions for the writes after the Clear.
const ClearableMax = 1 << 31

// Cleared is a range that is empty from a revision on, although not all its keys are
// deleted yet. Keys in Put, which were put since, and writes in flight are read as
// usual.
type Cleared struct {
	kv.Range
	Revision kv.Revision
	Put      *KeySet
}

func (l *layers) isCleared(key []byte) bool {
	return slices.ContainsFunc(l.cleared, func(c Cleared) bool {
		return l.at >= c.Revision && c.Contains(key) && !c.Put.Has(key)
	})
}

// uncleared returns the parts of r that are not cleared, ascending.
func (l *layers) uncleared(r kv.Range) []kv.Range {
	parts := []kv.Range{r}
	for _, c := range l.cleared {
		if l.at < c.Revision {
			continue
		}
		var left []kv.Range
		for _, p := range parts {
			if len(c.Start) > 0 {
				left = append(left, p.Intersect(kv.Range{End: c.Start}))
			}
			for _, key := range l.putSince(&c, p.Intersect(c.Range)) {
				left = append(left, kv.PointRange([]byte(key)))
			}
			if c.End != nil {
				left = append(left, p.Intersect(kv.Range{Start: c.End}))
			}
		}
		parts = slices.DeleteFunc(left, kv.Range.Empty)
	}
	return parts
}

// putSince returns the keys of r that may have been put since it was cleared, including
// those in flight, ascending.
func (l *layers) putSince(c *Cleared, r kv.Range) []string {
	keys := slices.Collect(c.Put.within(r))
	stored := len(keys)
	var above []cursor
	if l.own != nil && len(l.own.writes) > 0 {
		above = append(above, newOwnCursor(l.own, r, false))
	}
	if l.overlay != nil && l.overlay.Len() > 0 {
		above = append(above, newOverlayCursor(l.overlay, l.at, r, false))
	}
	for _, in := range above {
		for in.next() {
			keys = append(keys, string(in.version().key))
		}
		_ = in.close() // in memory
	}
	if len(keys) > stored {
		slices.Sort(keys)
		keys = slices.Compact(keys)
	}
	return keys
}

// AppendClear appends the encoding of a clear: a zero (the number of listed writes),
// then Sub.
func AppendClear(buf []byte, c Clear) []byte {
	return binary.AppendUvarint(append(buf, 0), uint64(c.Sub))
}

// DecodeClear undoes AppendClear. It reports false for an effect that lists its writes.
func DecodeClear(data []byte) (c Clear, ok bool, err error) {
	if len(data) < 2 || data[0] != 0 || IsBatch(data) || IsMixed(data) {
		return c, false, nil
	}
	sub, n := binary.Uvarint(data[1:])
	if n != len(data)-1 || sub > ClearableMax {
		return c, true, fmt.Errorf("%w: a bad effect that clears a range", kv.ErrCorrupt)
	}
	return Clear{Sub: uint32(sub)}, true, nil
}

// deletedShare is how many keys a part may read for each one that it deletes: many may
// be deleted already.
const deletedShare = 8

// ClearBounds limits one part of a clear.
type ClearBounds struct{ KeysMax, BytesMax int }

// Clearing is the rest of a locked range that is being deleted.
type Clearing struct {
	Keys kv.Range
	// Revision is the revision of the deletion. Keys put since then stay.
	Revision kv.Revision
	// Sub is the position of the next deletion in the transaction.
	Sub uint32
	// Skip has the keys whose deletions are in flight.
	Skip *KeySet
}

// ReadClear finds the next keys to delete. next is the first key of the next part, nil
// after the last one.
func ReadClear(
	r engine.Reader, c Clearing, bounds ClearBounds,
) (part Part, next []byte, err error) {
	s := getScratch()
	defer s.release()
	l := layers{reader: r, at: newest, scratch: s, budget: &s.budget, deleted: true}
	size, passed := 0, 0
	for v, err := range l.scan(c.Keys, false) {
		if err != nil {
			return Part{}, nil, err
		}
		full := len(part.Writes) >= bounds.KeysMax || size >= bounds.BytesMax && size > 0
		if full || passed >= deletedShare*bounds.KeysMax {
			return part, bytes.Clone(v.key), nil
		}
		if passed++; c.deletes(&v) && !c.Skip.Has(v.key) {
			size += len(v.key) + pairBytes
			c.add(&part, &v)
		}
	}
	return part, nil, nil
}

// ReadClearOf returns the part that deletes the given keys, without those that are
// deleted already.
func ReadClearOf(r engine.Reader, c Clearing, keys [][]byte) (part Part, err error) {
	s := getScratch()
	defer s.release()
	l := layers{reader: r, at: newest, scratch: s}
	for _, key := range keys {
		v, found, err := l.read(key)
		if err != nil {
			return Part{}, err
		}
		if found && c.deletes(&v) {
			c.add(&part, &v)
		}
	}
	return part, nil
}

// deletes reports whether the clear deletes a key with this newest version.
func (c *Clearing) deletes(v *version) bool { return !v.Tombstone && v.mod < c.Revision }

func (c *Clearing) add(part *Part, v *version) {
	part.Writes = append(part.Writes, Write{
		Key: bytes.Clone(v.key), PrevLease: v.Lease, Tombstone: true,
	})
	part.Subs = append(part.Subs, c.Sub)
	c.Sub++
}
