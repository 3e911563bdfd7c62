package mvcc

import (
	"bytes"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// cacheCursor iterates over the newest versions of the keys of a cached range.
type cacheCursor struct {
	keys    kv.Range
	reverse bool
	// live and dead are at the next key of each tree.
	live, dead treeHead
}

// treeHead is at the next key of a tree; item is nil after the last.
type treeHead struct {
	iter btree.IterG[*cachedVersion]
	item *cachedVersion
}

// open begins with keys. It leaves out deleted ones, unless withDead is set.
func (c *cacheCursor) open(l *rangeCache, keys kv.Range, reverse, withDead bool) {
	*c = cacheCursor{keys: keys, reverse: reverse}
	if c.seek(&c.live, l, l.keys); withDead {
		c.seek(&c.dead, l, l.dead)
	}
}

func (c *cacheCursor) seek(h *treeHead, l *rangeCache, tree *btree.BTreeG[*cachedVersion]) {
	if h.iter, l.pivot.key = tree.Iter(), c.keys.Start; c.reverse {
		l.pivot.key = c.keys.End
	}
	switch {
	case !c.reverse:
		h.take(h.iter.Seek(&l.pivot))
	case c.keys.End != nil && h.iter.Seek(&l.pivot):
		h.take(h.iter.Prev())
	default:
		h.take(h.iter.Last())
	}
}

func (h *treeHead) take(found bool) {
	if h.item = nil; found {
		h.item = h.iter.Item()
	}
}

// next returns the next key, nil at the end.
func (c *cacheCursor) next() *cachedVersion {
	h := &c.live
	if d := c.dead.item; d != nil &&
		(h.item == nil || (bytes.Compare(d.key, h.item.key) < 0) != c.reverse) {
		h = &c.dead
	}
	v := h.item
	switch {
	case v == nil:
	case c.reverse && bytes.Compare(v.key, c.keys.Start) >= 0:
		h.take(h.iter.Prev())
	case !c.reverse && (c.keys.End == nil || bytes.Compare(v.key, c.keys.End) < 0):
		h.take(h.iter.Next())
	default:
		return nil
	}
	return v
}
