package rangestat

import (
	"bytes"
	"cmp"
	"slices"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// runsMax is the usual maximum number of runs.
	runsMax = 128
	// runBytesMax is the approximate size of the keys of a run.
	runBytesMax = 64 << 10
	// changeBytes is the memory of a change beside its key.
	changeBytes = 28
)

// changes has the last creations and deletions, in runs. If all changes of a run are
// newer than a revision, the run is sorted once, and then needs two searches.
type changes struct {
	// runsMax is the maximum number of runs, runLen the number of changes in each.
	runsMax, runLen int
	// runs are in the order of the changes. The last one still grows.
	runs []*run
	// through is the highest revision of the forgotten changes.
	through kv.Revision
	// bytes is about the memory of all runs.
	bytes int
}

// run has some changes. lowest and highest are their revisions.
type run struct {
	lowest, highest kv.Revision
	changes         []change
	// keys has the bytes of all keys.
	keys []byte
	// sums, set once the changes are sorted by key, has the sum of all changes before
	// each of them, and the total.
	sums []int32
}

// change is the creation (by is 1) or the deletion (-1) of a key, which is
// keys[from:to].
type change struct {
	rev      kv.Revision
	from, to uint32
	by       int8
}

func newChanges(most int, through kv.Revision) changes {
	length := max(most/runsMax, 1)
	return changes{runsMax: max(most/length, 1), runLen: length, through: through}
}

func (c *changes) add(key []byte, rev kv.Revision, by int64) {
	var r *run
	if n := len(c.runs); n > 0 {
		r = c.runs[n-1]
	}
	if r == nil || len(r.changes) == c.runLen || len(r.keys) >= runBytesMax {
		r = &run{lowest: rev, highest: rev}
		c.push(r)
	}
	r.lowest, r.highest = min(r.lowest, rev), max(r.highest, rev)
	from := len(r.keys)
	r.keys = append(r.keys, key...)
	r.changes = append(r.changes, change{
		rev: rev, from: uint32(from), to: uint32(len(r.keys)), by: int8(by),
	})
	r.sums, c.bytes = nil, c.bytes+len(key)+changeBytes
}

// push begins a new run, and forgets the oldest one if there are too many.
func (c *changes) push(r *run) {
	if len(c.runs) == c.runsMax {
		c.forgetOldest()
	}
	c.runs, c.bytes = append(c.runs, r), c.bytes+r.bytes()
}

func (c *changes) forgetOldest() {
	c.through, c.bytes = max(c.through, c.runs[0].highest), c.bytes-c.runs[0].bytes()
	c.runs = slices.Delete(c.runs, 0, 1)
}

func (r *run) bytes() int { return len(r.keys) + len(r.changes)*changeBytes }

// LimitChanges forgets the oldest creations and deletions, until the others take about bytesMax.
func (x *Index) LimitChanges(bytesMax int) {
	for c := &x.recent; c.bytes > bytesMax && len(c.runs) > 1; {
		c.forgetOldest()
	}
}

// join takes over the changes of other keys, and forgets the oldest of all if there are too many.
func (c *changes) join(other *changes) {
	runs := append(c.runs, other.runs...)
	slices.SortStableFunc(runs, func(a, b *run) int { return cmp.Compare(a.highest, b.highest) })
	c.runs, c.bytes, c.through = nil, 0, max(c.through, other.through)
	for _, r := range runs {
		c.push(r)
	}
}

// since returns the change in the number of keys of a range after a revision.
func (c *changes) since(at kv.Revision, keys kv.Range) int64 {
	n := int64(0)
	for i := len(c.runs) - 1; i >= 0; i-- {
		switch r := c.runs[i]; {
		case r.highest <= at:
		case r.lowest > at && i+1 < len(c.runs):
			n += r.all(keys)
		default:
			n += r.since(at, keys)
		}
	}
	return n
}

func (r *run) key(i int) []byte { return r.keys[r.changes[i].from:r.changes[i].to] }

// since does the same for one run, change by change.
func (r *run) since(at kv.Revision, keys kv.Range) int64 {
	n := int64(0)
	for i := range r.changes {
		if c := &r.changes[i]; c.rev > at && keys.Contains(r.key(i)) {
			n += int64(c.by)
		}
	}
	return n
}

// all returns the sum of all changes in a range.
func (r *run) all(keys kv.Range) int64 {
	if r.sums == nil {
		r.sort()
	}
	low, high := r.search(keys.Start), len(r.changes)
	if keys.End != nil {
		high = r.search(keys.End)
	}
	return int64(r.sums[high] - r.sums[low])
}

// search returns the index of the first change at or after key.
func (r *run) search(key []byte) int {
	return sort.Search(len(r.changes), func(i int) bool {
		return bytes.Compare(r.key(i), key) >= 0
	})
}

func (r *run) sort() {
	slices.SortFunc(r.changes, func(a, b change) int {
		return bytes.Compare(r.keys[a.from:a.to], r.keys[b.from:b.to])
	})
	r.sums = make([]int32, 1, len(r.changes)+1)
	for i := range r.changes {
		r.sums = append(r.sums, r.sums[i]+int32(r.changes[i].by))
	}
}
