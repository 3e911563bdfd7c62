package watch

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// index finds the watches whose range has a key, with a few comparisons in addition to
// those for the results. It is a treap (Seidel and Aragon, 1996) of ranges by their
// start, in which each node has the highest end below it. Priorities are hashes of the
// watches' numbers, so that equal inputs make equal trees.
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

// indexBuilder makes a tree of nodes that come in their order, and visits each only once.
type indexBuilder struct {
	// spine is the path from the root to the last node.
	spine []*indexNode
	size  int
}

// add adds a node, which is taken from another tree.
func (b *indexBuilder) add(n *indexNode) {
	n.left, n.right = nil, nil
	for len(b.spine) > 0 && b.spine[len(b.spine)-1].priority < n.priority {
		n.left, b.spine = b.spine[len(b.spine)-1], b.spine[:len(b.spine)-1]
		n.left.update()
	}
	if len(b.spine) > 0 {
		b.spine[len(b.spine)-1].right = n
	}
	b.spine = append(b.spine, n)
	b.size++
}

// addTo moves the nodes, of which there is at least one, to an index.
func (b *indexBuilder) addTo(x *index) {
	for _, n := range slices.Backward(b.spine) {
		n.update()
	}
	x.root, x.size = union(x.root, b.spine[0]), x.size+b.size
	*b = indexBuilder{}
}

// add adds a watch, once.
func (x *index) add(w *watch) {
	n := &indexNode{watch: w, priority: mix(w.number), end: w.req.End}
	low, high := split(x.root, w)
	x.root = join(join(low, n), high)
	x.size++
}

// remove removes a watch, which must be in the index.
func (x *index) remove(w *watch) {
	low, rest := split(x.root, w)
	x.root = join(low, withoutFirst(rest))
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

// each calls f with every watch.
func (x *index) each(f func(*watch)) { x.root.each(func(n *indexNode) { f(n.watch) }) }

// each calls f with the nodes of a tree in their order. f may take them.
func (n *indexNode) each(f func(*indexNode)) {
	if n != nil {
		right := n.right
		n.left.each(f)
		f(n)
		right.each(f)
	}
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

// union joins any two trees. The less their watches interleave, the sooner.
func union(a, b *indexNode) *indexNode {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority < b.priority:
		a, b = b, a
	}
	low, high := split(b, a.watch)
	a.left, a.right = union(a.left, low), union(a.right, high)
	a.update()
	return a
}

func withoutFirst(n *indexNode) *indexNode {
	if n.left == nil {
		return n.right
	}
	n.left = withoutFirst(n.left)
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
