package mvcc

import (
	"bytes"
	"fmt"

	"github.com/tidwall/btree"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ownCursor iterates over a transaction's own writes. [low, high) are the positions
// left, in key order.
type ownCursor struct {
	own       *ownWrites
	low, high int
	reverse   bool
	at        int
}

func newOwnCursor(own *ownWrites, r kv.Range, reverse bool) *ownCursor {
	low, _ := own.find(r.Start)
	high := len(own.order)
	if r.End != nil {
		high, _ = own.find(r.End)
	}
	return &ownCursor{own: own, low: low, high: high, reverse: reverse}
}

func (c *ownCursor) next() bool {
	if c.low >= c.high {
		return false
	}
	if c.reverse {
		c.high--
		c.at = c.high
	} else {
		c.at = c.low
		c.low++
	}
	return true
}

func (c *ownCursor) version() version { return c.own.version(c.at) }
func (c *ownCursor) err() error       { return nil }
func (c *ownCursor) close() error     { return nil }

// overlayCursor iterates over keys in flight that have a version at or below at.
type overlayCursor struct {
	chains  btree.IterG[*chain]
	keys    kv.Range
	at      kv.Revision
	reverse bool
	started bool
	link    *link
}

func newOverlayCursor(o *Overlay, at kv.Revision, r kv.Range, reverse bool) *overlayCursor {
	return &overlayCursor{chains: o.chains.Iter(), keys: r, at: at, reverse: reverse}
}

func (c *overlayCursor) next() bool {
	for c.move() && c.keys.Contains(c.chains.Item().key) {
		if c.link = c.chains.Item().visible(c.at); c.link != nil {
			return true
		}
	}
	return false
}

func (c *overlayCursor) move() bool {
	switch {
	case c.started && c.reverse:
		return c.chains.Prev()
	case c.started:
		return c.chains.Next()
	}
	c.started = true
	switch {
	case !c.reverse:
		return c.chains.Seek(&chain{key: c.keys.Start})
	case c.keys.End != nil && c.chains.Seek(&chain{key: c.keys.End}):
		return c.chains.Prev()
	}
	return c.chains.Last()
}

func (c *overlayCursor) version() version {
	return inFlight(c.link.write, c.link.proposal.rev)
}

func (c *overlayCursor) err() error { return nil }

func (c *overlayCursor) close() error {
	c.chains.Release()
	return nil
}

// engineCursor iterates over keys in the engine that have a version at or below at, and
// is positioned at the newest such version.
type engineCursor struct {
	iter    engine.Iterator
	layers  *layers
	at      kv.Revision
	reverse bool
	// ahead tells that iter has left the current key already.
	started, ahead bool
	// isReplaced tells that a forward cursor has passed newer versions of the current key.
	isReplaced bool
	// filling, if set, gets the newest version of each key that the cursor passes.
	filling *filling
	// prefix is the encoded current key; target and value are buffers.
	prefix, target, value []byte
	current               version
	failure               error
}

func newEngineCursor(l *layers, keys kv.Range, reverse bool) (*engineCursor, error) {
	span := keyspace.VersionSpan(keys)
	iter, err := l.reader.NewIter(span.Start, span.End)
	if err != nil {
		return nil, err
	}
	return &engineCursor{iter: iter, layers: l, at: l.at, reverse: reverse}, nil
}

func (c *engineCursor) version() version { return c.current }
func (c *engineCursor) err() error       { return c.failure }
func (c *engineCursor) close() error     { return c.iter.Close() }

func (c *engineCursor) next() bool {
	if c.failure != nil {
		return false
	}
	found, err := c.move()
	if err == nil && !found {
		err = c.iter.Error()
	}
	c.failure = err
	return found && err == nil
}

func (c *engineCursor) move() (found bool, err error) {
	if c.reverse {
		return c.backward()
	}
	return c.forward()
}

// forward moves to the newest visible version of the next key that has one.
func (c *engineCursor) forward() (found bool, err error) {
	c.isReplaced = false
	for on := c.leave(); on; {
		prefix, rev, err := keyspace.SplitVersionKey(c.iter.Key())
		if err != nil {
			return false, err
		}
		newest := c.filling != nil && !bytes.Equal(prefix, c.prefix)
		if newest || rev <= c.at {
			if err := c.take(prefix, rev); err != nil {
				return false, err
			}
		}
		if newest {
			c.addToCache()
		}
		if rev <= c.at {
			return true, nil
		}
		c.target = append(c.target[:0], prefix...)
		c.target = keyspace.AppendRevision(c.target, c.at)
		prefix = c.target[:len(prefix)]
		on = c.advance(c.target)
		c.isReplaced = on && bytes.HasPrefix(c.iter.Key(), prefix)
		if c.ahead = on && c.layers.deleted && !c.isReplaced; c.ahead {
			return true, c.takeUnborn(prefix)
		}
	}
	return false, nil
}

// addToCache gives the current version to the cache. It must be the newest of its key.
func (c *engineCursor) addToCache() {
	if c.current.bare && c.current.Create == 0 { // the cache needs more than the key
		c.filling.full, c.filling = true, nil
		return
	}
	if c.filling.add(&c.current); c.filling.full {
		c.filling = nil
	}
}

// takeUnborn makes a key that was created after at the current one, as if it were deleted.
func (c *engineCursor) takeUnborn(prefix []byte) error {
	key, err := keyspace.UserKey(prefix)
	c.current = unborn(key)
	return err
}

func unborn(key []byte) version {
	return version{key: key, Version: keyspace.Version{Tombstone: true}}
}

// leave moves past all versions of the current key.
func (c *engineCursor) leave() bool {
	switch {
	case !c.started:
		c.started = true
		return c.iter.First()
	case c.ahead:
		c.ahead = false
		return true
	}
	c.target = append(c.target[:0], c.prefix...)
	return c.iter.NextUserKey(keyspace.AfterVersions(c.target))
}

// stepsMax is how many steps advance tries before it seeks. The target is mostly near,
// and a miss wastes only half a seek.
const stepsMax = cost.Seek / 2

// advance moves to the first entry at or after target, which must lie ahead.
func (c *engineCursor) advance(target []byte) bool {
	for range stepsMax {
		if !c.iter.Next() {
			return false
		}
		if bytes.Compare(c.iter.Key(), target) >= 0 {
			return true
		}
	}
	return c.iter.SeekGE(target)
}

// backward moves to the previous key's oldest version, and if that is visible, up to
// its newest visible one.
func (c *engineCursor) backward() (found bool, err error) {
	for on := c.leaveBackward(); on; on = c.iter.SeekLT(c.prefix) {
		prefix, rev, err := keyspace.SplitVersionKey(c.iter.Key())
		if err != nil {
			return false, err
		}
		c.prefix = append(c.prefix[:0], prefix...)
		switch {
		case rev <= c.at:
			if err = c.climb(); err == nil && c.filling != nil {
				c.addToCache()
			}
			return true, err
		case c.layers.deleted:
			c.ahead = c.iter.Prev() && !c.isAtCurrentKey()
			return true, c.takeUnborn(c.prefix)
		}
	}
	return false, nil
}

// climb steps from a visible version to the newest visible one. A step takes a fraction of the
// time of a seek, but each version on the way must be copied.
func (c *engineCursor) climb() error {
	for step := 0; step < stepsMax && !isLong(c.iter); step++ {
		_, rev, err := keyspace.SplitVersionKey(c.iter.Key())
		if err != nil || rev > c.at {
			return err
		}
		if err := c.take(c.prefix, rev); err != nil {
			return err
		}
		if len(c.current.Value) > 0 {
			c.value = append(c.value[:0], c.current.Value...)
			c.current.Value = c.value
		}
		if !c.iter.Prev() {
			return c.iter.Error()
		}
		if c.ahead = !c.isAtCurrentKey(); c.ahead {
			return nil
		}
	}
	return c.ascend()
}

func (c *engineCursor) isAtCurrentKey() bool { return bytes.HasPrefix(c.iter.Key(), c.prefix) }

func (c *engineCursor) leaveBackward() bool {
	switch {
	case !c.started:
		c.started = true
		return c.iter.Last()
	case c.ahead:
		c.ahead = false
		return true
	}
	return c.iter.SeekLT(c.prefix)
}

// ascend moves to the newest visible version of the key at c.prefix.
func (c *engineCursor) ascend() error {
	c.target = append(c.target[:0], c.prefix...)
	c.target = keyspace.AppendRevision(c.target, c.at)
	if !c.iter.SeekGE(c.target) {
		if err := c.iter.Error(); err != nil {
			return err
		}
		return fmt.Errorf("%w: %x was there and is gone", kv.ErrCorrupt, c.prefix)
	}
	prefix, rev, err := keyspace.SplitVersionKey(c.iter.Key())
	if err != nil {
		return err
	}
	return c.take(prefix, rev)
}

// isLong reports whether a version is too long to read unless its value is needed.
// Tombstones are never long: they have one byte.
func isLong(it engine.Iterator) bool { return it.ValueBytes() >= engine.ApartBytes }

// fromPointCache returns the version at the iterator, if it is long and the point cache has enough
// of it. The range cache then takes the value, and the engine's cache does not get a copy.
func (c *engineCursor) fromPointCache(key []byte, rev kv.Revision) (v version, known bool) {
	if !c.layers.lazy || !isLong(c.iter) {
		return v, false
	}
	v, known = c.layers.derived.peek(key, rev)
	return v, known && (!v.bare || c.iter.ValueBytes() > cost.LongValueBytes)
}

// take reads the version at the iterator.
func (c *engineCursor) take(prefix []byte, rev kv.Revision) error {
	key, err := keyspace.UserKey(prefix)
	if err != nil {
		return err
	}
	if v, known := c.fromPointCache(key, rev); known {
		c.prefix, c.current = append(c.prefix[:0], prefix...), v
		return nil
	}
	if (c.layers.bare || c.layers.counting) && isLong(c.iter) {
		c.prefix = append(c.prefix[:0], prefix...)
		c.current = version{key: key, mod: rev, bare: true}
		return nil
	}
	wantsHead := c.isReplaced && c.layers.keysOnly && c.layers.derived != nil && isLong(c.iter)
	if wantsHead {
		if v, known := c.layers.derived.head(c.iter.Key(), key); known {
			c.prefix, c.current = append(c.prefix[:0], prefix...), v
			return nil
		}
	}
	stored, err := keyspace.ParseVersion(c.iter.Value())
	if err != nil {
		if failed := c.iter.Error(); failed != nil {
			return failed // there was no value
		}
		return fmt.Errorf("%q at %v: %w", key, rev, err)
	}
	c.prefix = append(c.prefix[:0], prefix...)
	c.current = version{key: key, mod: rev, Version: stored}
	if wantsHead {
		c.layers.derived.learnHead(c.iter.Key(), c.current)
	}
	return nil
}
