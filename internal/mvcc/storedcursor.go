package mvcc

import (
	"bytes"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/kv"
)

// storedCursor iterates over keys below the overlay, ascending. It reads cached ranges
// from memory and others from the engine, which caches them.
type storedCursor struct {
	layers *layers
	listed *listed
	// left is the rest of the range after the current part. ended means that there is
	// none.
	left  kv.Range
	ended bool
	// end is the end of the current part. If the part is in memory, keys is at the next
	// key, if more.
	end  []byte
	keys btree.IterG[*listedVersion]
	more bool
	// passed counts the keys from memory, lookups those that needed the engine, too.
	passed, lookups int
	// stored reads a part that is not in memory. gap, if set, collects it for the
	// cache.
	stored *engineCursor
	gap    *gap

	current version
	failure error
}

// newStoredCursor returns a cursor over a range of keys below the overlay.
func newStoredCursor(l *layers, keys kv.Range, reverse bool) (cursor, error) {
	if l.recent == nil || l.recent.listed == nil || reverse || l.bare {
		return newEngineCursor(l, keys, reverse)
	}
	return &storedCursor{layers: l, listed: l.recent.listed, left: keys}, nil
}

func (c *storedCursor) version() version { return c.current }
func (c *storedCursor) err() error       { return c.failure }

func (c *storedCursor) next() bool {
	for c.failure == nil {
		switch {
		case c.stored != nil:
			if c.stored.next() {
				c.current = c.stored.version()
				return true
			}
			c.leaveEngine(true)
		case c.more:
			if c.nextInMemory() {
				return true
			}
		case c.ended || c.left.Empty():
			return false
		default:
			c.enter()
		}
	}
	return false
}

// enter starts the next part.
func (c *storedCursor) enter() {
	part, inMemory := c.left, false
	known := c.layers.at >= c.listed.since
	if known {
		part, inMemory = c.listed.part(c.left)
	}
	c.end = part.End
	c.left.Start, c.ended = c.end, c.end == nil
	if inMemory {
		c.keys = c.listed.keys.Iter()
		c.listed.pivot.key = part.Start
		c.more = c.keys.Seek(&c.listed.pivot)
		return
	}
	if c.enterEngine(part); c.failure == nil && known && !c.layers.recent.uncommitted {
		c.gap = &gap{listed: c.listed, start: part.Start, full: !c.listed.hasPlace(part.Start)}
		c.stored.gap = c.gap
	}
}

func (c *storedCursor) enterEngine(part kv.Range) {
	c.stored, c.failure = newEngineCursor(c.layers, part, false)
}

// A lookup of a key costs as much as lookupSteps keys of a scan. A part in memory is left for
// the engine if, beyond the first lookupsFree, lookups cost more than a scan would have.
const (
	lookupSteps = 16
	lookupsFree = 4
)

// nextInMemory moves to the part's next key that has a visible version. It reports false at
// the end, or if the rest of the part is to be read from the engine.
func (c *storedCursor) nextInMemory() bool {
	for c.more && c.failure == nil {
		newest := c.keys.Item()
		if c.end != nil && bytes.Compare(newest.key, c.end) >= 0 {
			break
		}
		c.more = c.keys.Next()
		c.passed++
		v, found, known := newest.visible(c.layers.at)
		if !known {
			if c.lookups++; c.lookups > lookupsFree+c.passed/lookupSteps {
				c.enterEngine(kv.Range{Start: newest.key, End: c.end})
				break
			}
		}
		if !known || v.bare && !c.layers.lazy {
			v, found, c.failure = c.layers.read(newest.key)
		}
		if !found && c.layers.deleted {
			v, found = unborn(newest.key), true
		}
		if found && c.failure == nil {
			c.current = v
			return true
		}
	}
	c.more = false
	return false
}

// leaveEngine ends a part that was read from the engine. all means that it was read to
// its end.
func (c *storedCursor) leaveEngine(all bool) {
	c.failure = c.stored.err()
	if err := c.stored.close(); c.failure == nil {
		c.failure = err
	}
	if c.gap != nil && c.failure == nil {
		c.gap.close(all, c.end)
	}
	c.stored, c.gap = nil, nil
}

func (c *storedCursor) close() error {
	if c.stored == nil {
		return nil
	}
	c.leaveEngine(false)
	return c.failure
}
