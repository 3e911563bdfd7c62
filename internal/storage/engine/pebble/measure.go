package pebble

import (
	"context"
	"errors"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/valblk"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Pebble estimates a part of a table by its data blocks, and assumes that long values and older
// versions, which are stored apart, are spread evenly over them. So a few long values are charged
// to many short neighbors. MeasureSpan reads the keys of such a part instead.

const (
	// An estimate for a table is good enough if it is off by at most one part in tolerance of
	// the whole span.
	tolerance = 100
	// entryBytes is about what a data block needs for an entry, beside its key and value.
	entryBytes = 6
	// partsMax bounds the cache of measured parts.
	partsMax = 1 << 16
)

// tablePart is a range of keys in a table's file. Its size never changes.
type tablePart struct {
	file       uint64
	start, end string
}

// borderTable is a table that has keys on both sides of a span's border.
type borderTable struct {
	tablePart
	references sstable.BlobReferences
	// blobs has the blob files to which it refers, by ID.
	blobs map[uint64]blobShare
}

// blobShare is what a table refers to in a blob file: uncompressed, and at the file's average
// compression.
type blobShare struct{ file, valueBytes, diskBytes uint64 }

// partSizes caches measurements, so that an idle node reads nothing.
type partSizes struct {
	mu    sync.Mutex
	known map[tablePart]uint64
}

func (c *partSizes) get(part tablePart, measure func() (uint64, error)) (uint64, error) {
	c.mu.Lock()
	n, ok := c.known[part]
	c.mu.Unlock()
	if ok {
		return n, nil
	}
	n, err := measure()
	if err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil || len(c.known) == partsMax {
		c.known = map[tablePart]uint64{}
	}
	c.known[part] = n
	return n, nil
}

// MeasureSpan implements engine.Engine.
func (e *Engine) MeasureSpan(span engine.Span) (uint64, error) {
	inside, borders, pin, err := e.tablesOf(align(span.Start), align(span.End))
	if err != nil {
		return 0, wrap(err, "measure a span")
	}
	defer func() { _ = pin.Close() }()
	total := inside
	for _, t := range borders {
		n, err := e.parts.get(t.tablePart, func() (uint64, error) { return e.measure(&t, inside) })
		if err != nil {
			return 0, wrap(err, "measure a span")
		}
		total += n
	}
	return total, nil
}

// tablesOf returns the size of the tables within [start, end), and the tables at its borders.
// Their files stay until pin is closed.
func (e *Engine) tablesOf(
	start, end []byte,
) (inside uint64, borders []borderTable, pin *pebble.Iterator, err error) {
	state := e.db.DebugCurrentVersion()
	if pin, err = e.db.NewIter(nil); err != nil {
		return 0, nil, nil, err
	}
	if state != e.db.DebugCurrentVersion() { // the iterator may pin another one
		_ = pin.Close()
		return e.tablesOf(start, end)
	}
	keys := pebble.KeyRange{Start: start, End: end}
	for level := range state.Levels {
		for t := range state.Overlaps(level, keys.UserKeyBounds()).All() {
			first, past := string(t.Smallest().UserKey), string(t.Largest().UserKey)
			if !t.Largest().IsExclusiveSentinel() {
				past = string(align([]byte(past + "\x00")))
			}
			part := tablePart{
				uint64(t.TableBacking.DiskFileNum),
				max(first, string(start)), min(past, string(end)),
			}
			switch {
			case part.start == first && part.end == past && !t.Virtual:
				inside += t.Size + t.EstimatedReferenceSize()
			case part.start < part.end:
				blobs := map[uint64]blobShare{}
				for _, r := range t.BlobReferences {
					file, _ := state.BlobFiles.Lookup(r.FileID)
					share := blobShare{uint64(file), r.ValueSize, r.EstimatedPhysicalSize}
					blobs[uint64(r.FileID)] = share
				}
				borders = append(borders, borderTable{part, &t.BlobReferences, blobs})
			}
		}
	}
	return inside, borders, pin, nil
}

// measure returns the size of a part of a table. others is that of the rest of the span, at least.
func (e *Engine) measure(t *borderTable, others uint64) (uint64, error) {
	r, err := e.openTable(e.path(t.file, tableSuffix))
	if err != nil {
		return 0, err
	}
	defer func() { _ = r.Close() }()
	props, err := r.ReadPropertiesBlock(context.Background(), nil)
	estimate, err2 := r.EstimateDiskUsage([]byte(t.start), []byte(t.end), sstable.NoReadEnv)
	doubt := 2*blockBytes + props.ValueBlocksSize
	for _, b := range t.blobs {
		doubt += b.diskBytes
	}
	if err = errors.Join(err, err2); err != nil || doubt <= (others+estimate)/tolerance {
		return estimate, err
	}
	part, err := t.walk(r)
	if err != nil {
		return 0, err
	}
	dataBlocks := scale(estimate, props.DataSize, props.DataSize+props.ValueBlocksSize)
	total := min(part.inPlace, dataBlocks) + scale(props.FilterSize, part.entries, props.NumEntries)
	for id, blocks := range part.blobs {
		n, err := e.measureBlobs(t.blobs[id], blocks)
		if err != nil {
			return 0, err
		}
		total += n
	}
	if len(part.older) == 0 {
		return total, nil
	}
	layout, err := r.Layout()
	if err != nil {
		return 0, err
	}
	return total + part.older.onDisk(layout.ValueBlock), nil
}

// blockSizes has the uncompressed length of some values, by the number of their block.
type blockSizes map[int]uint64

// onDisk returns what the values take in their blocks. Only the first and the last may have others.
func (s blockSizes) onDisk(blocks []block.Handle) (stored uint64) {
	for i, handle := range blocks {
		stored += min(s[i], handle.Length)
	}
	return stored
}

// rawSizes are uncompressed bytes by their place: data blocks, value blocks, and the blocks of
// each blob file.
type rawSizes struct {
	entries, inPlace uint64
	older            blockSizes
	blobs            map[uint64]blockSizes
}

// walk adds up the entries of the part. It reads only data blocks.
func (t *borderTable) walk(r *sstable.Reader) (rawSizes, error) {
	sizes := rawSizes{older: blockSizes{}, blobs: map[uint64]blockSizes{}}
	blobs := sstable.TableBlobContext{References: t.references}
	it, err := r.NewIter(sstable.NoTransforms, nil, []byte(t.end), blobs)
	if err != nil {
		return sizes, err
	}
	for entry := it.SeekGE([]byte(t.start), 0); entry != nil; entry = it.Next() {
		sizes.entries++
		sizes.inPlace += uint64(entryBytes + len(entry.K.UserKey) + entry.V.InternalLen())
		switch value := entry.V.LazyValue(); {
		case entry.V.IsBlobValueHandle():
			id := uint64(value.Fetcher.BlobFileID)
			if sizes.blobs[id] == nil {
				sizes.blobs[id] = blockSizes{}
			}
			number := blob.DecodeHandleSuffix(value.ValueOrHandle).BlockID
			sizes.blobs[id][int(number)] += uint64(value.Len())
		case !entry.V.IsInPlaceValue():
			number := valblk.DecodeRemainingHandle(value.ValueOrHandle).BlockNum
			sizes.older[int(number)] += uint64(value.Len())
		}
	}
	return sizes, errors.Join(it.Error(), it.Close())
}

// measureBlobs returns the size on disk of values in a blob file, given their lengths by block. It
// reads the file's index if the table's other values may compress differently.
func (e *Engine) measureBlobs(b blobShare, blocks blockSizes) (uint64, error) {
	var raw uint64
	for _, n := range blocks {
		raw += n
	}
	average := scale(b.diskBytes, raw, b.valueBytes)
	if raw == b.valueBytes || b.diskBytes >= b.valueBytes {
		return average, nil
	}
	file, err := e.openReadable(e.path(b.file, blobSuffix))
	if err != nil {
		return 0, err
	}
	r, err := blob.NewFileReader(context.Background(), file, blob.FileReaderOptions{})
	if err != nil {
		return 0, errors.Join(err, file.Close())
	}
	handles, renumbered, err := readBlobIndex(r)
	if err = errors.Join(err, r.Close()); err != nil || renumbered {
		return average, err
	}
	return blocks.onDisk(handles), nil
}

// scale returns n * part / whole.
func scale(n, part, whole uint64) uint64 {
	return uint64(float64(n) * float64(part) / float64(max(whole, 1)))
}
