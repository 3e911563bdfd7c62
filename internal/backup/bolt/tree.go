package bolt

import "encoding/binary"

// tree bulk-loads a bucket's B+tree from left to right: each page is written once full,
// and its first key is added to its parent.
type tree struct {
	out *Writer
	// levels are the pages that are being filled, the leaf first.
	levels []level
	// last is the previous key, nil at first.
	last []byte
}

// level is a page that is being filled. An element has a header and its data, and all
// headers come first.
type level struct {
	headers, data []byte
	count         int
	// first is the lowest key in it.
	first []byte
}

// branchMin is how many children a branch has at least. bbolt panics if it has to rebalance a
// page that has no sibling.
const branchMin = 2

// add adds a pair to the leaf.
func (t *tree) add(flags uint32, key, value []byte) error {
	size := len(key) + len(value)
	if err := t.makeRoom(0, size, 1); err != nil {
		return err
	}
	t.last = append(t.last[:0], key...)
	l := &t.levels[0]
	element := binary.LittleEndian.AppendUint32(l.headers, flags)
	element = binary.LittleEndian.AppendUint32(element, uint32(len(l.data)))
	element = binary.LittleEndian.AppendUint32(element, uint32(len(key)))
	l.headers = binary.LittleEndian.AppendUint32(element, uint32(len(value)))
	l.add(key, value)
	return nil
}

// addChild adds a page to a branch.
func (l *level) addChild(first []byte, id uint64) {
	element := binary.LittleEndian.AppendUint32(l.headers, uint32(len(l.data)))
	element = binary.LittleEndian.AppendUint32(element, uint32(len(first)))
	l.headers = binary.LittleEndian.AppendUint64(element, id)
	l.add(first, nil)
}

func (l *level) add(key, value []byte) {
	if l.count == 0 {
		l.first = append(l.first[:0], key...)
	}
	l.data = append(append(l.data, key...), value...)
	l.count++
}

// makeRoom writes out a level's page if an element of the given size does not fit, unless
// the page has fewer than least elements.
func (t *tree) makeRoom(at, size, least int) error {
	if at == len(t.levels) {
		t.levels = append(t.levels, level{})
	}
	l := &t.levels[at]
	used := pageHeaderBytes + len(l.headers) + len(l.data)
	if l.count < least || used+elementBytes+size <= pageBytes {
		return nil
	}
	id, err := t.write(at)
	if err != nil {
		return err
	}
	first := l.first
	if err := t.makeRoom(at+1, len(first), branchMin); err != nil {
		return err
	}
	t.levels[at+1].addChild(first, id)
	return nil
}

// write writes the page of a level, and begins another one.
func (t *tree) write(at int) (id uint64, err error) {
	l := &t.levels[at]
	flags, position := uint16(flagLeaf), 4
	if at > 0 {
		flags, position = flagBranch, 0
	}
	for i := range l.count { // until now, positions count from the beginning of the data
		field := l.headers[i*elementBytes+position:]
		before := uint32(len(l.headers) - i*elementBytes)
		binary.LittleEndian.PutUint32(field, binary.LittleEndian.Uint32(field)+before)
	}
	id = t.out.pages
	err = t.out.page(flags, l.count, append(l.headers, l.data...))
	l.headers, l.data, l.count = l.headers[:0], l.data[:0], 0
	return id, err
}

// finish writes the remaining pages, and returns the root page.
func (t *tree) finish() (root uint64, err error) {
	if len(t.levels) == 0 {
		t.levels = append(t.levels, level{}) // the bucket is empty
	}
	for at := 0; ; at++ {
		if root, err = t.write(at); err != nil || at == len(t.levels)-1 {
			return root, err
		}
		// A full branch overflows: in a new one, the last child would be alone.
		t.levels[at+1].addChild(t.levels[at].first, root)
	}
}
