package mvcc

import (
	"bytes"
	"math"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// count returns the number of live keys in a part of r that it can count without
// reading them, and that part; false if there is none. No part of r may be cleared.
func (l *layers) count(r kv.Range) (within kv.Range, keys int64, ok bool) {
	if l.counts == nil || l.derived.uncommitted { // the overlay may have the same writes
		return kv.Range{}, 0, false
	}
	within, keys, ok = l.counts.Count(r, l.at)
	if !ok {
		return kv.Range{}, 0, false
	}
	if l.overlay != nil && l.overlay.Len() > 0 {
		keys += l.overlay.added(within, l.at)
	}
	if l.own != nil {
		for i := range l.own.writes {
			if w := &l.own.writes[i]; within.Contains(w.Key) {
				keys += w.added()
			}
		}
	}
	return within, keys, true
}

// added returns the change in the number of live keys by a write.
func (w *Write) added() int64 {
	switch {
	case w.Undoes:
		return 0
	case w.Tombstone:
		return -1
	case w.Version == 1:
		return 1
	}
	return 0
}

// added returns the change in the number of live keys in r by the writes in flight at
// or below a revision.
func (o *Overlay) added(r kv.Range, at kv.Revision) int64 {
	n := int64(0)
	o.pivot.key = r.Start
	o.chains.Ascend(&o.pivot, func(c *chain) bool {
		if r.End != nil && bytes.Compare(c.key, r.End) >= 0 {
			return false
		}
		for l := c.visible(at); l != nil; l = l.older {
			n += l.write.added()
		}
		return true
	})
	return n
}

// countPast gives l the counts at a closed revision that is too old for the shard's own. It counts
// the range first, unless another request has. Otherwise each page of a list there would walk all
// keys behind it. It may return ErrUnfinished.
func (v *View) countPast(w *walk, l *layers) error {
	req := &w.req
	if !req.CountOnly && !req.WantCount || req.Revision == 0 || l.at > v.Closed {
		return nil
	}
	if w.past == nil {
		if w.past = l.counts.Past(l.at, req.Range); w.past == nil {
			return nil
		}
	}
	keysLeft := new(math.MaxInt)
	if v.Progress != nil {
		keysLeft = &v.Progress.keysLeft
	}
	seen, err := countBlocks(l.reader, w.past, l.at, *keysLeft)
	if err != nil {
		return err
	}
	*keysLeft -= seen
	if w.page.walked += seen; !w.past.IsWhole() {
		return ErrUnfinished
	}
	l.counts = w.past
	return nil
}

// countBlocks counts the blocks that counts doesn't have yet, at a revision. It reads about
// keysMax keys and returns how many it read, 0 if all blocks are counted.
func countBlocks(
	r engine.Reader, counts *rangestat.Index, at kv.Revision, keysMax int,
) (seen int, err error) {
	s := getScratch()
	defer s.release()
	l := layers{reader: r, at: at, scratch: s, budget: &s.budget, deleted: true, bare: true}
	for seen < keysMax {
		uncut, ok := counts.Uncut()
		if !ok {
			break
		}
		n, err := l.countBlock(counts, uncut, keysMax-seen)
		if err != nil {
			return seen, err
		}
		seen += n + 1
	}
	return seen, nil
}

// countBlock counts a block, and splits it into smaller ones. uncut is the block's
// range.
func (l *layers) countBlock(
	counts *rangestat.Index, uncut kv.Range, keysMax int,
) (seen int, err error) {
	start, live, before := uncut.Start, int64(0), []byte(nil)
	for v, err := range l.scan(uncut, false) {
		if err != nil {
			return seen, err
		}
		if live == counts.BlockKeys() || seen >= keysMax {
			border := borderBetween(before, v.key)
			if !counts.Cut(start, border, live) || seen >= keysMax {
				return seen, nil
			}
			start, live = bytes.Clone(border), 0
		}
		before = append(before[:0], v.key[:min(len(v.key), borderBytes)]...)
		if seen += cost.Scan(len(v.key)); !v.Tombstone {
			live++
		}
	}
	counts.Cut(start, nil, live)
	return seen, nil
}

// borderBytes is the length to which the border of a block is cut, if that tells the keys apart.
const borderBytes = 256

// borderBetween returns key, or its start if that is above the start of the key before.
func borderBetween(before, key []byte) []byte {
	if len(key) > borderBytes && len(before) > 0 && !bytes.HasPrefix(key, before) {
		return key[:borderBytes]
	}
	return key
}
