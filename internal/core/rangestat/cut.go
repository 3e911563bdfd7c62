package rangestat

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Uncut returns a block that has too many keys or is not counted yet, and reports
// whether there is one. The caller looks for its first BlockKeys() live keys, and calls
// Cut.
func (x *Index) Uncut() (keys kv.Range, ok bool) {
	for len(x.wide) > 0 {
		start := x.wide[len(x.wide)-1]
		p := x.find([]byte(start))
		if b := x.at(p); b.start == start && b.keys > x.keysMax() && !x.isUncounted(p) {
			return x.span(p), true
		}
		x.wide = x.wide[:len(x.wide)-1]
	}
	if x.uncounted {
		return x.span(x.last()), true
	}
	return kv.Range{}, false
}

// span returns the range of a block.
func (x *Index) span(p place) kv.Range {
	r := kv.Range{Start: []byte(x.at(p).start), End: x.keys.End}
	if next, ok := x.next(p); ok {
		r.End = []byte(x.at(next).start)
	}
	return r
}

// Cut splits the block that begins at start. It has keys live keys before border, which
// is in the block. If border is nil, these are all of its keys. Cut reports whether the
// block after border should be cut, too.
func (x *Index) Cut(start, border []byte, keys int64) (more bool) {
	p := x.find(start)
	counted := !x.isUncounted(p)
	g := &x.groups[p.group]
	b := &g.blocks[p.block]
	if border == nil {
		if !counted {
			x.uncounted = false
			b.keys = keys
			g.keys += keys
		}
		return false
	}
	rest := block{start: string(border)}
	if counted {
		rest.keys = b.keys - keys
	} else {
		g.keys += keys
	}
	b.keys = keys
	g.blocks = slices.Insert(g.blocks, p.block+1, rest)
	x.divide(p.group)
	if counted && rest.keys > x.keysMax() {
		x.wide = append(x.wide, rest.start)
	}
	return !counted || rest.keys > x.keysMax()/2
}

// divide splits a group that has too many blocks.
func (x *Index) divide(i int) {
	blocks := x.groups[i].blocks
	if len(blocks) <= groupBlocksMax {
		return
	}
	half := len(blocks) / 2
	if i == len(x.groups)-1 {
		half = len(blocks) - 1 // keys in ascending order will fill the last group
	}
	upper := group{blocks: append(make([]block, 0, groupBlocksMax+1), blocks[half:]...)}
	for i := range upper.blocks {
		upper.keys += upper.blocks[i].keys
	}
	clear(blocks[half:])
	x.groups[i].blocks = blocks[:half]
	x.groups[i].keys -= upper.keys
	x.groups = slices.Insert(x.groups, i+1, upper)
}

// join merges p with a neighbour if they have few keys together, and its group with a
// neighbour if these have few blocks.
func (x *Index) join(p place) {
	x.joinNext(p)
	x.joinNext(place{p.group, p.block - 1})
	x.joinGroups(p.group)
	x.joinGroups(p.group - 1)
}

// joinNext joins a block and the next one of its group.
func (x *Index) joinNext(p place) {
	g := &x.groups[p.group]
	next := place{p.group, p.block + 1}
	if p.block < 0 || next.block >= len(g.blocks) || x.isUncounted(next) {
		return
	}
	if sum := g.blocks[p.block].keys + g.blocks[next.block].keys; sum < x.bounds.BlockKeys {
		g.blocks[p.block].keys = sum
		g.blocks = slices.Delete(g.blocks, next.block, next.block+1)
	}
}

// joinGroups joins a group and the next one.
func (x *Index) joinGroups(i int) {
	if i < 0 || i+1 >= len(x.groups) {
		return
	}
	g, next := &x.groups[i], x.groups[i+1]
	seam := len(g.blocks)
	if seam+len(next.blocks) > groupBlocksMax/2 {
		return
	}
	g.blocks = append(g.blocks, next.blocks...)
	g.keys += next.keys
	x.groups = slices.Delete(x.groups, i+1, i+2)
	x.joinNext(place{i, seam - 1})
}
