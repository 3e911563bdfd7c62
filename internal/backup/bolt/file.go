package bolt

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	pageBytesMin = 1 << 10
	pageBytesMax = 64 << 10
	// largeBytesMax limits the size of a page with its overflow pages. etcd's are a
	// little larger than two requests.
	largeBytesMax = 1 << 30
	// depthMax is more than the tree of any file needs.
	depthMax = 32
)

// File is a read-only database. It is not safe for concurrent use.
type File struct {
	name string
	src  io.ReaderAt
	size int64
	meta meta
	// loneBranch is set when Each meets a branch with one child.
	loneBranch bool
}

// Open reads the first pages of a database, with name for errors and the file's size.
// It ignores anything after the last page. It returns kv.ErrCorrupt.
func Open(name string, src io.ReaderAt, size int64) (*File, error) {
	f := &File{name: name, src: src, size: size}
	found := false
	// The second meta page's offset depends on the page size in the first, which may be
	// damaged, so try all sizes.
	for at := int64(0); at <= pageBytesMax; at = max(2*at, pageBytesMin) {
		var buf [metaBytes]byte
		_, err := src.ReadAt(buf[:], at+pageHeaderBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		m, ok := parseMeta(buf[:])
		if ok && (!found || m.transaction > f.meta.transaction) {
			f.meta, found = m, true
		}
	}
	m := &f.meta
	switch {
	case !found:
		return nil, f.corrupt(0, "the first pages are damaged")
	case m.pageBytes < pageBytesMin || m.pageBytes > pageBytesMax ||
		m.pageBytes&(m.pageBytes-1) != 0 || m.pages > 1<<62/pageBytesMax:
		return nil, f.corrupt(0, "the size of the pages is out of bounds")
	case size < f.Bytes():
		return nil, f.corrupt(size/int64(m.pageBytes), "the file ends here, after %d bytes of %d: "+
			"the rest was never written, or not copied", size, f.Bytes())
	}
	return f, nil
}

// Bytes returns the size of the database.
func (f *File) Bytes() int64 { return int64(f.meta.pages) * int64(f.meta.pageBytes) }

// HasLoneBranch reports whether a bucket that was read has a branch with one child. bbolt reads
// such a file, but may panic when it deletes from it.
func (f *File) HasLoneBranch() bool { return f.loneBranch }

func (f *File) corrupt(page int64, format string, args ...any) error {
	return fmt.Errorf("%w: %s: page %d: %s", kv.ErrCorrupt, f.name, page,
		fmt.Sprintf(format, args...))
}

// Each visits all pairs of a bucket, by key; found is false if there is no such bucket.
// The arguments of visit are valid during the call only; its errors end the reading.
func (f *File) Each(
	bucket string, visit func(key, value []byte) error,
) (found bool, err error) {
	var header []byte
	root := walk{file: f, visit: func(flags uint32, key, value []byte) error {
		if flags&elementBucket != 0 && string(key) == bucket {
			header = bytes.Clone(value)
		}
		return nil
	}}
	if err := root.page(f.meta.root, 0); err != nil || header == nil {
		return false, err
	}
	if len(header) < bucketBytes {
		return true, f.corrupt(int64(f.meta.root), "the bucket %q is cut off", bucket)
	}
	w := walk{file: f, visit: func(_ uint32, key, value []byte) error {
		return visit(key, value)
	}}
	if id := binary.LittleEndian.Uint64(header); id != 0 {
		return true, w.page(id, 0)
	}
	return true, w.elements(int64(f.meta.root), header[bucketBytes:], 0)
}

// walk goes over a tree, in the order of its keys.
type walk struct {
	file  *File
	visit func(flags uint32, key, value []byte) error
	// last is the previous key, nil at first.
	last []byte
	// pages are buffers, by their depth.
	pages [depthMax][]byte
}

// page visits a page and those below it.
func (w *walk) page(id uint64, depth int) error {
	f := w.file
	size := uint64(f.meta.pageBytes)
	if depth >= depthMax {
		return f.corrupt(int64(id), "the tree is too deep")
	}
	if id < 2 || id >= f.meta.pages {
		return f.corrupt(int64(id), "there is no such page, though another one refers to it")
	}
	buf, err := w.read(id, 0, size, depth)
	if err != nil {
		return err
	}
	if found := binary.LittleEndian.Uint64(buf); found != id {
		return f.corrupt(int64(id), "this is page %d: it was overwritten, or the database was "+
			"copied while it was written to", found)
	}
	if more := uint64(binary.LittleEndian.Uint32(buf[12:])); more > 0 {
		if more >= f.meta.pages-id || more*size > largeBytesMax {
			return f.corrupt(int64(id), "its size is out of bounds")
		}
		if buf, err = w.read(id, size, more*size, depth); err != nil {
			return err
		}
	}
	return w.elements(int64(id), buf, depth)
}

// read appends a part of a page to the buffer of a depth.
func (w *walk) read(id, from, count uint64, depth int) ([]byte, error) {
	buf := append(w.pages[depth][:from], make([]byte, count)...)
	w.pages[depth] = buf
	at := int64(id*uint64(w.file.meta.pageBytes) + from)
	if _, err := w.file.src.ReadAt(buf[from:], at); err != nil {
		return nil, fmt.Errorf("%s: offset %d: %w", w.file.name, at, err)
	}
	return buf, nil
}

// elements visits the elements of a page and the pages below them.
func (w *walk) elements(id int64, page []byte, depth int) error {
	le := binary.LittleEndian
	if len(page) < pageHeaderBytes {
		return w.file.corrupt(id, "it is cut off")
	}
	flags, count := le.Uint16(page[8:]), int(le.Uint16(page[10:]))
	if flags != flagBranch && flags != flagLeaf || flags == flagBranch && count == 0 ||
		pageHeaderBytes+count*elementBytes > len(page) {
		return w.file.corrupt(id, "it is neither a branch nor a leaf")
	}
	if flags == flagBranch && count < branchMin {
		w.file.loneBranch = true
	}
	for i := range count {
		element := page[pageHeaderBytes+i*elementBytes:]
		if flags == flagBranch {
			if err := w.page(le.Uint64(element[8:]), depth+1); err != nil {
				return err
			}
			continue
		}
		at, keyBytes := uint64(le.Uint32(element[4:])), uint64(le.Uint32(element[8:]))
		end := at + keyBytes + uint64(le.Uint32(element[12:]))
		if end > uint64(len(element)) {
			return w.file.corrupt(id, "element %d is cut off", i)
		}
		key := element[at : at+keyBytes]
		if w.last != nil && bytes.Compare(key, w.last) <= 0 {
			return w.file.corrupt(id, "element %d is not above the one before", i)
		}
		w.last = append(w.last[:0], key...)
		if err := w.visit(le.Uint32(element), key, element[at+keyBytes:end]); err != nil {
			return err
		}
	}
	return nil
}
