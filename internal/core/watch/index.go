package watch

import (
	"bytes"

	"github.com/miruvor/miruvor/internal/kv"
)

// index is an interval tree: it finds the watches whose range contains a key. It is a treap
// (Seidel and Aragon, 1996) ordered by the ranges' starts. Priorities are hashes of the watches'
// numbers, so that equal inputs make equal trees.
type index struct {
	root *indexNode
	size int
}

type indexNode struct {
	watch       *watch
	priority    uint64
	left, right *indexNode
	// end is the highest end of a range in this subtree, nil for no bound.
	end []byte
}

// add adds a watch, once.
func (x *index) add(w *watch) {
	n, link := &indexNode{watch: w, priority: mix(w.number)}, &x.root
	for above := *link; above != nil && above.priority > n.priority; above = *link {
		above.end = later(above.end, w.req.End)
		if link = &above.right; before(w, above.watch) {
			link = &above.left
		}
	}
	n.left, n.right = split(*link, w)
	n.update()
	*link = n
	x.size++
}

// remove removes a watch, which must be in the index.
func (x *index) remove(w *watch) {
	x.root = x.root.without(w)
	x.size--
}

// stab calls f with every watch whose range contains key.
func (x *index) stab(key []byte, f func(*watch)) { x.root.stab(key, f) }

func (n *indexNode) stab(key []byte, f func(*watch)) {
	for n != nil && (n.end == nil || bytes.Compare(key, n.end) < 0) {
		n.left.stab(key, f)
		if bytes.Compare(key, n.watch.req.Start) < 0 {
			return // and all to the right begin later
		}
		if end := n.watch.req.End; end == nil || bytes.Compare(key, end) < 0 {
			f(n.watch)
		}
		n = n.right
	}
}

// list returns the watches in a new slice, ordered by start.
func (x *index) list() []*watch { return x.root.appendTo(make([]*watch, 0, x.size)) }

func (n *indexNode) appendTo(list []*watch) []*watch {
	if n == nil {
		return list
	}
	return n.right.appendTo(append(n.left.appendTo(list), n.watch))
}

// hull returns the smallest range that has the ranges of all watches. The index must not
// be empty.
func (x *index) hull() kv.Range {
	first := x.root
	for first.left != nil {
		first = first.left
	}
	return kv.Range{Start: first.watch.req.Start, End: x.root.end}
}

// before orders watches: by start, then by number.
func before(a, b *watch) bool {
	if c := bytes.Compare(a.req.Start, b.req.Start); c != 0 {
		return c < 0
	}
	return a.number < b.number
}

// split splits a tree into the watches before w and the rest.
func split(n *indexNode, w *watch) (low, high *indexNode) {
	if n == nil {
		return nil, nil
	}
	if before(n.watch, w) {
		n.right, high = split(n.right, w)
		n.update()
		return n, high
	}
	low, n.left = split(n.left, w)
	n.update()
	return low, n
}

// join joins two trees; all watches of low are before those of high.
func join(low, high *indexNode) *indexNode {
	switch {
	case low == nil:
		return high
	case high == nil:
		return low
	case low.priority > high.priority:
		low.right = join(low.right, high)
		low.update()
		return low
	}
	high.left = join(low, high.left)
	high.update()
	return high
}

// without removes a watch from a tree, and returns the new root.
func (n *indexNode) without(w *watch) *indexNode {
	switch {
	case n.watch == w:
		return join(n.left, n.right)
	case before(w, n.watch):
		n.left = n.left.without(w)
	default:
		n.right = n.right.without(w)
	}
	n.update()
	return n
}

// update recomputes end.
func (n *indexNode) update() {
	n.end = n.watch.req.End
	for _, child := range [...]*indexNode{n.left, n.right} {
		if child != nil {
			n.end = later(n.end, child.end)
		}
	}
}

// later returns the higher of two ends, nil for no bound.
func later(a, b []byte) []byte {
	if a == nil || b == nil {
		return nil
	}
	if bytes.Compare(a, b) >= 0 {
		return a
	}
	return b
}

// hull returns the smallest range that has two ranges.
func hull(a, b kv.Range) kv.Range {
	if bytes.Compare(b.Start, a.Start) < 0 {
		a.Start = b.Start
	}
	a.End = later(a.End, b.End)
	return a
}

// mix is a step of splitmix64 (Steele and others, 2014): it spreads similar numbers.
func mix(z uint64) uint64 {
	z += 0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}
