package mvcc

import (
	"bytes"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Derived owns all that a replica derives from its stored keys to speed up reads: the point
// cache, the range cache, the key counts and the gaps of deleted keys. None of it is stored.
// Reads fill it, through a View. The replica only reports what happens to the shard:
//
//	Applied, Committed   writes were added to a batch, and the batch was committed
//	Reset                the replica has started, or a snapshot has replaced its data
//	Split, Inherit       keys have gone to a new shard; this is that new shard
//	Release, Merge       all keys have gone; this shard has got those of the next one
//
// It always agrees with the engine as of the next commit. So between Applied and Committed it
// caches nothing from the engine. It belongs to the goroutine that has its pool.
type Derived struct {
	points PointCache
	// heads has replaced versions without their long values, by their keys in the engine. The
	// engine would read the values too.
	heads PointCache
	// ranges and counts are nil if their bounds disable them.
	ranges *rangeCache
	counts *rangestat.Index
	bounds rangestat.Bounds
	// through is the highest revision in the engine. uncommitted is true from Applied to Committed.
	through     kv.Revision
	uncommitted bool
}

// NewDerived returns the derived state of one replica. Call Reset before any other method.
func NewDerived(pool *CachePool, counts rangestat.Bounds) *Derived {
	d := &Derived{points: PointCache{pool: pool}, heads: PointCache{pool: pool}, bounds: counts}
	if pool.bounds.RangeBytesMax > 0 {
		d.ranges = newRangeCache(pool)
	}
	return d
}

// Applied records writes that were added to a batch. ApplyVersions calls it.
func (d *Derived) Applied(rev kv.Revision, writes []Write) {
	d.uncommitted = true
	for i := range writes {
		w := &writes[i]
		d.points.pool.written.add(w)
		v := inFlight(w, rev)
		d.points.write(v)
		if in := d.ranges.find(w.Key); in != nil {
			d.ranges.write(in, v)
		}
		switch {
		case d.counts == nil:
		case w.added() > 0:
			d.counts.Created(w.Key, rev)
		case w.added() < 0:
			d.counts.Deleted(w.Key, rev)
		}
	}
	if most := d.points.pool.changesBytes; most > 0 && d.counts != nil {
		d.counts.LimitChanges(most)
	}
}

// Committed records that the engine has all writes up to and including through.
func (d *Derived) Committed(through kv.Revision) { d.uncommitted, d.through = false, through }

// Emptied records that a range has no live key at a revision, so that scans can skip it.
func (d *Derived) Emptied(keys kv.Range, rev kv.Revision) {
	if d.counts != nil {
		d.counts.NoteGap(keys, rev)
	}
}

// Reset starts over, for a shard whose engine has all writes up to and including through.
func (d *Derived) Reset(keys kv.Range, through kv.Revision) {
	d.clearCaches()
	if d.through = through; d.bounds.BlockKeys > 0 {
		d.counts = rangestat.New(d.bounds, keys, through)
	}
}

// Split shrinks the shard to the keys that it keeps, after Committed. It returns the counts of the
// others for Inherit, because counting millions again would delay lists for seconds. If dividing
// the counts takes more than keysMax reads, it returns nil, and both shards count again.
func (d *Derived) Split(r engine.Reader, kept kv.Range, keysMax int) *rangestat.Index {
	if d.clearCaches(); d.counts == nil {
		return nil
	}
	before, counted := d.counts.Before(kept.End)
	if !counted {
		return d.counts.Split(kept.End, 0)
	}
	view := View{Reader: r, Progress: &Progress{}}
	view.Progress.NextPart(keysMax)
	resp, err := view.Range(kv.RangeRequest{Range: before, CountOnly: true})
	if err != nil {
		d.Reset(kept, d.through)
		return nil
	}
	return d.counts.Split(kept.End, resp.Count)
}

// Inherit takes the result of the parent's Split. The shard must not have had a write since.
func (d *Derived) Inherit(counts *rangestat.Index) {
	if counts != nil && d.counts != nil && counts.IsOf(d.counts.Range()) {
		d.counts = counts
	}
}

// Release returns the memory of the caches to the pool, when the replica is removed or its shard
// is merged into another. It returns the counts for that shard's Merge.
func (d *Derived) Release() (counts *rangestat.Index) {
	d.clearCaches()
	counts, d.counts = d.counts, nil
	return counts
}

// Merge extends the shard to a new end, before Committed. The added keys have writes up to and
// including through. counts are theirs, from Release; if that is nil, they are counted again.
func (d *Derived) Merge(end []byte, through kv.Revision, counts *rangestat.Index) {
	d.clearCaches()
	d.uncommitted = true
	if d.counts != nil && (counts == nil || !d.counts.Join(counts)) {
		d.counts.Extend(end, through)
	}
}

func (d *Derived) clearCaches() {
	d.heads.clear()
	if d.points.clear(); d.ranges != nil {
		d.ranges.clear()
	}
}

// IsCounting reports whether some keys have not been counted since Reset or Merge.
func (d *Derived) IsCounting() bool { return d.counts != nil && !d.counts.IsWhole() }

// NeedsCount reports whether Count has work: uncounted keys, or blocks that have grown too large.
func (d *Derived) NeedsCount() (needs bool) {
	if d.counts != nil {
		_, needs = d.counts.Uncut()
	}
	return needs
}

// Count counts about keysMax keys, and returns how many it has read. No batch may be uncommitted.
func (d *Derived) Count(r engine.Reader, keysMax int) (seen int, err error) {
	if !d.NeedsCount() {
		return 0, nil
	}
	return countBlocks(r, d.counts, newest, keysMax)
}

// LiveKeys returns the number of keys. It is too low while IsCounting.
func (d *Derived) LiveKeys() (keys int64) {
	if d.counts != nil {
		_, keys, _ = d.counts.Count(d.counts.Range(), newest)
	}
	return keys
}

// CachedKeys returns the number of keys in the point cache.
func (d *Derived) CachedKeys() int { return d.points.len() }

// The methods below are for reads. There d may be nil, and then has nothing.

func (d *Derived) index() *rangestat.Index {
	if d == nil {
		return nil
	}
	return d.counts
}

// seesNewest reports whether a read of the engine at a revision finds the newest versions.
func (d *Derived) seesNewest(at kv.Revision) bool {
	return d != nil && !d.uncommitted && at >= d.through
}

// lookup returns the version of key at a revision, if a cache has it, with its value if needed.
func (d *Derived) lookup(
	key []byte, at kv.Revision, withValue bool,
) (v version, found, known bool) {
	if d == nil {
		return v, false, false
	}
	if e := d.points.find(key); e != nil && e.mod <= at && !(withValue && e.bare) {
		e.read, v = e.read || withValue, e.version(key)
		d.points.pool.use.Saved += readCost(cost.Seek, &v)
		return v, e.found, true
	}
	v, found, known = d.ranges.lookup(key, at)
	if known = known && !(withValue && v.bare); known {
		d.points.pool.use.Saved += readCost(cost.Seek, &v)
	}
	return v, found, known
}

// noteListed caches what a list has read from the engine: see filling.close. The point cache
// keeps only those of its keys whose values are too long for the range cache.
func (d *Derived) noteListed(f *filling, all bool) {
	f.close(all)
	for _, v := range f.found {
		if !v.bare {
			d.points.forget(v.key)
		}
	}
}

// noteMiss counts a lookup in the engine.
func (d *Derived) noteMiss(v *version) {
	if d != nil {
		d.points.pool.use.Missed += readCost(cost.Seek, v)
	}
}

// peek returns a given version of key, if the point cache has it. That does not count as a use.
func (d *Derived) peek(key []byte, mod kv.Revision) (v version, known bool) {
	if d == nil {
		return v, false
	}
	e := d.points.peek(key)
	if e == nil || !e.found || e.mod != mod {
		return v, false
	}
	return e.version(bytes.Clone(key)), true
}

// head returns the replaced version of key that is stored under a name, if heads has it.
func (d *Derived) head(name, key []byte) (v version, known bool) {
	e := d.heads.find(name)
	if e == nil {
		return v, false
	}
	v = e.version(key)
	d.heads.pool.use.Saved += cost.ReadApart
	return v, true
}

// learnHead caches a replaced version that was read without need for its value.
func (d *Derived) learnHead(name []byte, v version) {
	v.key = name
	d.heads.learn(v, true, false)
}
