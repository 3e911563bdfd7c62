package mvcc

import (
	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/kv"
)

// storedCursor iterates over keys below the overlay. It reads cached ranges from memory, and
// others from the engine, which caches them.
type storedCursor struct {
	layers  *layers
	ranges  *rangeCache
	reverse bool
	// left is the rest of the range after the current part. ended means that there is
	// none.
	left  kv.Range
	ended bool
	// keys reads a part that is in memory, as long as there is more.
	keys cacheCursor
	more bool
	// passed counts the keys from memory, lookups those that needed the engine, too.
	passed, lookups int
	// stored reads a part that is not in memory. filling, if set, collects it for the
	// cache.
	stored  *engineCursor
	filling *filling

	current version
	failure error
}

// newStoredCursor returns a cursor over a range of keys below the overlay.
func newStoredCursor(l *layers, keys kv.Range, reverse bool) (cursor, error) {
	if l.derived == nil || l.derived.ranges == nil || l.bare {
		return newEngineCursor(l, keys, reverse)
	}
	return &storedCursor{layers: l, ranges: l.derived.ranges, reverse: reverse, left: keys}, nil
}

func (c *storedCursor) version() version { return c.current }
func (c *storedCursor) err() error       { return c.failure }

func (c *storedCursor) next() bool {
	for c.failure == nil {
		switch {
		case c.stored != nil:
			if c.stored.next() {
				c.current = c.stored.version()
				c.noteMiss()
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

// noteMiss counts the read of the current key in the engine.
func (c *storedCursor) noteMiss() {
	if use := &c.ranges.pool.use; c.stored.isReplaced && !c.layers.keysOnly {
		use.Past += readCost(1, &c.current)
	} else {
		use.Missed += readCost(1, &c.current)
	}
}

// enter starts the next part.
func (c *storedCursor) enter() {
	part, cached := c.takePart()
	if cached != nil && c.layers.at >= cached.since {
		c.ranges.pool.byUse.MoveToFront(cached.use)
		c.keys.open(c.ranges, part, c.reverse, c.layers.at < cached.lastDeletion)
		c.more = true
		return
	}
	// Descending, the engine's cursor does not pass the versions that are too new for it.
	derived := c.layers.derived
	seesNewest := !derived.uncommitted && (!c.reverse || derived.seesNewest(c.layers.at))
	if c.enterEngine(part); c.failure == nil && cached == nil && seesNewest {
		c.filling = c.ranges.admit(part, c.reverse)
		c.stored.filling = c.filling
	}
}

// takePart takes the next part from the rest, and returns it with the cached range that has it.
func (c *storedCursor) takePart() (part kv.Range, cached *cachedRange) {
	if c.reverse {
		part, cached = c.ranges.lastPart(c.left)
		c.left.End, c.ended = part.Start, len(part.Start) == 0
	} else {
		part, cached = c.ranges.firstPart(c.left)
		c.left.Start, c.ended = part.End, part.End == nil
	}
	return part, cached
}

func (c *storedCursor) enterEngine(part kv.Range) {
	c.stored, c.failure = newEngineCursor(c.layers, part, c.reverse)
}

// A lookup of a key costs as much as cost.Seek keys of a scan. The rest of a range is read
// from the engine if, beyond the first lookupsFree, lookups cost more than a scan would have.
const lookupsFree = 4

// nextInMemory moves to the part's next key that has a visible version. It reports false at
// the end, or if the rest is to be read from the engine.
func (c *storedCursor) nextInMemory() bool {
	for c.more && c.failure == nil {
		newest := c.keys.next()
		if newest == nil {
			break
		}
		c.passed++
		c.ranges.pool.use.Saved += readCost(1, &newest.version)
		v, found, known := newest.visible(c.layers.at)
		if !known {
			if c.lookups++; c.lookups > lookupsFree+c.passed/cost.Seek {
				c.enterEngine(c.restFrom(newest.key))
				c.ended = true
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

// restFrom returns a key of the part, and those that the cursor would come to after it.
func (c *storedCursor) restFrom(key []byte) kv.Range {
	if c.reverse {
		return kv.Range{Start: c.left.Start, End: kv.PointRange(key).End}
	}
	return kv.Range{Start: key, End: c.left.End}
}

// leaveEngine ends a part that was read from the engine. all means that it was read to
// its end.
func (c *storedCursor) leaveEngine(all bool) {
	c.failure = c.stored.err()
	if err := c.stored.close(); c.failure == nil {
		c.failure = err
	}
	if c.filling != nil && c.failure == nil {
		c.layers.derived.noteListed(c.filling, all)
	}
	c.stored, c.filling = nil, nil
}

func (c *storedCursor) close() error {
	if c.stored == nil {
		return nil
	}
	c.leaveEngine(false)
	return c.failure
}
