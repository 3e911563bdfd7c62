package bolt

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// pageBytes is the size of the pages that are written.
	pageBytes = 4 << 10
	// metaPages come first.
	metaPages = 2
	// bufferBytes are written at a time.
	bufferBytes = 1 << 20
)

// Writer writes a database. Its buckets are written one after the other. It is not safe
// for concurrent use, and is unusable after an error.
type Writer struct {
	to  io.WriterAt
	out *bufio.Writer
	// pages counts the pages so far, including the two meta pages.
	pages   uint64
	buckets []pair
	// bucket is nil before the first Begin.
	bucket *tree
	name   string
}

type pair struct{ key, value []byte }

// NewWriter writes a database to an empty file.
func NewWriter(to io.WriterAt) *Writer {
	out := io.NewOffsetWriter(to, metaPages*pageBytes)
	return &Writer{to: to, out: bufio.NewWriterSize(out, bufferBytes), pages: metaPages}
}

// Bytes returns the size of the database so far.
func (w *Writer) Bytes() int64 { return int64(w.pages) * pageBytes }

// Begin starts a bucket, and ends the previous one.
func (w *Writer) Begin(bucket string) error {
	err := w.end()
	w.bucket, w.name = &tree{out: w}, bucket
	return err
}

// Add adds a pair to the bucket. Keys must ascend.
func (w *Writer) Add(key, value []byte) error {
	if w.bucket.last != nil && string(key) <= string(w.bucket.last) {
		return fmt.Errorf("%w: bucket %s: the key %x is not above the one before", kv.ErrCorrupt,
			w.name, key)
	}
	return w.bucket.add(0, key, value)
}

// end writes the rest of the bucket.
func (w *Writer) end() error {
	if w.bucket == nil {
		return nil
	}
	root, err := w.bucket.finish()
	value := binary.LittleEndian.AppendUint64(nil, root)
	value = append(value, make([]byte, bucketBytes-len(value))...)
	w.buckets = append(w.buckets, pair{[]byte(w.name), value})
	return err
}

// Close ends the database. It does not sync the file.
func (w *Writer) Close() error {
	if err := w.end(); err != nil {
		return err
	}
	free := w.pages
	if err := w.page(flagFreelist, 0, nil); err != nil {
		return err
	}
	slices.SortFunc(w.buckets, func(a, b pair) int {
		return strings.Compare(string(a.key), string(b.key))
	})
	root := tree{out: w}
	for _, b := range w.buckets {
		if err := root.add(elementBucket, b.key, b.value); err != nil {
			return err
		}
	}
	id, err := root.finish()
	if err != nil {
		return err
	}
	if err := w.out.Flush(); err != nil {
		return err
	}
	var first []byte
	for i := range uint64(metaPages) {
		first = appendPageHeader(first, i, flagMeta, 0, 0)
		first = appendMeta(first, &meta{
			pageBytes: pageBytes, root: id, free: free, pages: w.pages, transaction: i,
		})
		first = append(first, make([]byte, (i+1)*pageBytes-uint64(len(first)))...)
	}
	_, err = w.to.WriteAt(first, 0)
	return err
}

// page writes a page with that body.
func (w *Writer) page(flags uint16, count int, body []byte) error {
	pages := (pageHeaderBytes + len(body) + pageBytes - 1) / pageBytes
	header := appendPageHeader(nil, w.pages, flags, count, uint32(pages-1))
	for _, part := range [][]byte{
		header, body, make([]byte, pages*pageBytes-len(header)-len(body)),
	} {
		if _, err := w.out.Write(part); err != nil {
			return err
		}
	}
	w.pages += uint64(pages)
	return nil
}
