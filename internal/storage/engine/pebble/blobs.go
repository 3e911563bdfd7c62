package pebble

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable/blob"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/sstable/colblk"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Long values are in blob files, to which tables refer by number. So a compaction writes
// keys and references only. Pebble opens a blob file when it reads a value of it, and looks
// for none when it is opened itself.

// blobFiles has the numbers of the existing blob files.
type blobFiles struct {
	mu      sync.Mutex
	numbers map[uint64]bool
}

func (b *blobFiles) add(number uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.numbers[number] = true
}

func (b *blobFiles) remove(number uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.numbers, number)
}

// list returns all numbers, ascending.
func (b *blobFiles) list() []uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Sorted(maps.Keys(b.numbers))
}

// readBlobs returns the blob files of the state, and checks that each exists and has
// its size. It changes nothing. Only the manifest lists them, so Pebble first opens the
// directory for reading.
func (e *Engine) readBlobs() (*blobFiles, error) {
	found := &blobFiles{numbers: map[uint64]bool{}}
	files := e.options.FS
	desc, err := pebble.Peek(e.dir, files)
	if errors.Is(err, fs.ErrNotExist) ||
		err == nil && (!desc.Exists || desc.FormatMajorVersion < pebble.FormatValueSeparation) {
		return found, nil
	}
	if err != nil {
		return nil, wrap(err, "read "+e.dir)
	}
	db, err := pebble.Open(e.dir, &pebble.Options{
		FS: files, Comparer: comparer, ReadOnly: true, Logger: e.events,
	})
	if err != nil {
		return nil, e.openDamage(err)
	}
	var checks []func() error
	for f := range db.DebugCurrentVersion().BlobFiles.All() {
		number, size := uint64(f.Physical.FileNum), f.Physical.Size
		found.numbers[number] = true
		checks = append(checks, func() error {
			return checkBlobFile(files, e.path(number, blobSuffix), size)
		})
	}
	return found, errors.Join(runChecks(checks), wrap(db.Close(), "close "+e.dir))
}

// checkBlobFile checks that a blob file exists, and has its size and its footer.
func checkBlobFile(files vfs.FS, path string, size uint64) error {
	switch info, err := files.Stat(path); {
	case errors.Is(err, fs.ErrNotExist):
		return damageAt(path, 0, "the file is missing")
	case err != nil:
		return wrap(err, "read "+path)
	case uint64(info.Size()) != size:
		return damageAt(path, info.Size(),
			fmt.Sprintf("the file ends here, it had %d bytes", size))
	}
	return checkEnd(files, path)
}

// checkEnd verifies the footer of a blob file.
func checkEnd(files vfs.FS, path string) error {
	f, err := files.Open(path)
	if err != nil {
		return wrap(err, "open "+path)
	}
	return errors.Join(checkFooter(f, path), f.Close())
}

const (
	footerBytes = 38
	footerMagic = "\U0001fab3\U0001f980"
)

// checkFooter verifies the footer of an open blob file: a checksum of the rest of it,
// and a magic string at the end. Pebble panics if it is damaged.
func checkFooter(f vfs.File, path string) error {
	info, err := f.Stat()
	if err != nil {
		return wrap(err, "read "+path)
	}
	at, footer := info.Size()-footerBytes, make([]byte, footerBytes)
	if at < 0 {
		return damageAt(path, info.Size(), "the file ends here")
	}
	if _, err := f.ReadAt(footer, at); err != nil {
		return wrap(err, "read "+path)
	}
	if maskedSum(footer[4:]) != binary.LittleEndian.Uint32(footer) ||
		!bytes.HasSuffix(footer, []byte(footerMagic)) {
		return damageAt(path, at, "the footer fails its checksum")
	}
	return nil
}

const (
	// longBlockBytes is the size from which on Pebble searches a damaged block for a second.
	longBlockBytes = 64 << 10
	// blockSumBytes is the size of the checksum that ends each block.
	blockSumBytes = 4
)

// longBlockChecker is an open blob file, of which Pebble reads one block at a time. It verifies
// long blocks before Pebble does. In a damaged one, Pebble would look for a flipped bit with
// 300,000 checksums of the whole block, while the reader and all shards of its worker wait.
type longBlockChecker struct {
	vfs.File
	path    string
	damaged func(Damage)
}

// ReadAt implements vfs.File.
func (f longBlockChecker) ReadAt(block []byte, offset int64) (int, error) {
	n, err := f.File.ReadAt(block, offset)
	end := n - blockSumBytes
	if err != nil || n < longBlockBytes ||
		maskedSum(block[:end]) == binary.LittleEndian.Uint32(block[end:]) {
		return n, err
	}
	d := damageAt(f.path, offset, "a block fails its checksum")
	f.damaged(d)
	return 0, d
}

// checkValues verifies the blocks of a blob file, and closes it.
func checkValues(file objstorage.Readable) error {
	r, err := blob.NewFileReader(context.Background(), file, blob.FileReaderOptions{})
	if err != nil {
		return errors.Join(err, file.Close())
	}
	return errors.Join(checkValueBlocks(r), r.Close())
}

// checkValueBlocks reads the blocks that the index of a blob file lists.
func checkValueBlocks(r *blob.FileReader) error {
	handles, _, err := readBlobIndex(r)
	for _, handle := range handles {
		values, err := r.ReadValueBlock(context.Background(), block.NoReadEnv, nil, handle)
		if err != nil {
			return err
		}
		values.Release()
	}
	return err
}

// readBlobIndex returns the blocks of a blob file. Its index has the offset of each, and of the end
// of the last. renumbered means that the file was rewritten: tables know its former blocks.
func readBlobIndex(r *blob.FileReader) (handles []block.Handle, renumbered bool, _ error) {
	index, err := r.ReadIndexBlock(context.Background(), block.NoReadEnv, nil)
	if err != nil {
		return nil, false, err
	}
	defer index.Release()
	const headerBytes, offsetsColumn = 4, 1
	var columns colblk.BlockDecoder
	columns.Init(index.BlockData(), headerBytes)
	offsets := colblk.DecodeColumn(&columns, offsetsColumn, columns.Rows()+1,
		colblk.DataTypeUint, colblk.DecodeUnsafeUints)
	for i := range columns.Rows() {
		at, end := offsets.At(i), offsets.At(i+1)-block.TrailerLen
		handles = append(handles, block.Handle{Offset: at, Length: end - at})
	}
	return handles, binary.LittleEndian.Uint32(index.BlockData()) > 0, nil
}
