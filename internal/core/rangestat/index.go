package rangestat

import (
	"bytes"
	"sort"

	"github.com/miruvor/miruvor/internal/kv"
)

// Bounds are the sizes of an Index.
type Bounds struct {
	// BlockKeys is the number of live keys of a new block. A block with more than four
	// times as many has to be cut; neighbours that have fewer together are merged.
	BlockKeys int64
	// ChangesMax is the number of creations and deletions that are remembered.
	ChangesMax int
	// GapKeys is the number of consecutive deleted keys that make a gap; 0 is never.
	GapKeys int
}

// DefaultBounds returns the sizes of a real node. Smaller blocks would take more
// memory, larger ones more time to read the keys of partial blocks.
func DefaultBounds() Bounds { return Bounds{BlockKeys: 32, ChangesMax: 1 << 16, GapKeys: 1000} }

// groupBlocksMax is the maximum number of blocks in a group.
const groupBlocksMax = 512

// Index has the number of live keys of each block of a shard.
type Index struct {
	bounds Bounds
	// keys is the range of the shard.
	keys kv.Range
	// groups has all groups, at least one, each with at least one block.
	groups []group
	// uncounted says that the last block is not counted yet.
	uncounted bool
	// wide has the start keys of blocks that have grown too large.
	wide   []string
	recent changes
	gaps   []gap
	// past has the results of Past, the most recently used last.
	past []*Index
}

// group has consecutive blocks, so that adding a block moves only a few others, and
// sums can skip whole groups.
type group struct {
	blocks []block
	keys   int64
}

// block has the keys from start to the next block.
type block struct {
	start string
	keys  int64
}

// place is the position of a block.
type place struct{ group, block int }

// New returns an index for a range of keys, with nothing counted. It does not know the
// creations and deletions up to and including the revision through.
func New(bounds Bounds, keys kv.Range, through kv.Revision) *Index {
	bounds.BlockKeys = max(bounds.BlockKeys, 1)
	return &Index{
		bounds: bounds, keys: keys, uncounted: true,
		groups: []group{{blocks: []block{{start: string(keys.Start)}}}},
		recent: newChanges(bounds.ChangesMax, through),
	}
}

// BlockKeys returns the number of live keys of a new block.
func (x *Index) BlockKeys() int64 { return x.bounds.BlockKeys }

// keysMax returns the number of live keys above which a block has to be cut.
func (x *Index) keysMax() int64 { return 4 * x.bounds.BlockKeys }

// Created records that a key which did not exist was created at a revision.
func (x *Index) Created(key []byte, rev kv.Revision) {
	x.change(key, rev, 1)
	x.splitGap(key)
}

// Deleted records that a key was deleted at a revision.
func (x *Index) Deleted(key []byte, rev kv.Revision) { x.change(key, rev, -1) }

func (x *Index) change(key []byte, rev kv.Revision, by int64) {
	x.recent.add(key, rev, by)
	p := x.find(key)
	if x.isUncounted(p) {
		return
	}
	g := &x.groups[p.group]
	b := &g.blocks[p.block]
	b.keys += by
	g.keys += by
	switch {
	case by < 0 && b.keys <= x.bounds.BlockKeys/2:
		x.join(p)
	case by > 0 && b.keys == x.keysMax()+1:
		x.wide = append(x.wide, b.start)
	}
}

// find returns the place of the block that has key.
func (x *Index) find(key []byte) place {
	g := sort.Search(len(x.groups), func(i int) bool {
		return x.groups[i].blocks[0].start > string(key)
	}) - 1
	blocks := x.groups[g].blocks
	b := sort.Search(len(blocks), func(i int) bool { return blocks[i].start > string(key) }) - 1
	return place{g, b}
}

func (x *Index) last() place {
	g := len(x.groups) - 1
	return place{g, len(x.groups[g].blocks) - 1}
}

func (x *Index) isUncounted(p place) bool { return x.uncounted && p == x.last() }

func (x *Index) at(p place) *block { return &x.groups[p.group].blocks[p.block] }

// next returns the block after p, false if there is none.
func (x *Index) next(p place) (place, bool) {
	if p.block++; p.block < len(x.groups[p.group].blocks) {
		return p, true
	}
	p = place{group: p.group + 1}
	return p, p.group < len(x.groups)
}

// before returns the number of live keys in the blocks before p.
func (x *Index) before(p place) int64 {
	n := int64(0)
	for i := range x.groups[:p.group] {
		n += x.groups[i].keys
	}
	if p.group < len(x.groups) {
		for i := range x.groups[p.group].blocks[:p.block] {
			n += x.groups[p.group].blocks[i].keys
		}
	}
	return n
}

// Count returns the number of keys that were live at a revision in a part of r, and
// that part: all counted blocks that are completely in r. It reports false if there are
// none, or if the index has forgotten some changes since the revision.
func (x *Index) Count(r kv.Range, at kv.Revision) (within kv.Range, keys int64, ok bool) {
	if r = r.Intersect(x.keys); r.Empty() || at < x.recent.through {
		return kv.Range{}, 0, false
	}
	first, more := x.find(r.Start), true
	if x.at(first).start < string(r.Start) {
		first, more = x.next(first)
	}
	if !more {
		return kv.Range{}, 0, false
	}
	end := place{group: len(x.groups)}
	switch {
	case !bytes.Equal(r.End, x.keys.End):
		end = x.find(r.End)
	case x.uncounted:
		end = x.last()
	}
	if first.group > end.group || first.group == end.group && first.block >= end.block {
		return kv.Range{}, 0, false
	}
	within = kv.Range{Start: []byte(x.at(first).start), End: x.keys.End}
	if end.group < len(x.groups) {
		within.End = []byte(x.at(end).start)
	}
	return within, x.before(end) - x.before(first) - x.recent.since(at, within), true
}

// Uncounted returns the first key of the block that is not counted yet. It reports
// false if there is none, or if counting it does not help for a revision.
func (x *Index) Uncounted(at kv.Revision) (first []byte, ok bool) {
	if !x.uncounted || at < x.recent.through {
		return nil, false
	}
	return []byte(x.at(x.last()).start), true
}

// IsWhole reports whether all blocks are counted.
func (x *Index) IsWhole() bool { return !x.uncounted }
