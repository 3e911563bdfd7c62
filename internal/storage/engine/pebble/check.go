package pebble

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/objstorage"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Check implements engine.Engine. It verifies the checksum of every block on
// disk, then the order of all entries within and across levels. It reads
// everything and may run beside other work. The error joins a Damage for each file
// that has one.
func (e *Engine) Check() error {
	paths, err := e.livePaths()
	if err != nil {
		return err
	}
	var found []error
	if e.badNotes != nil {
		found = append(found, e.badNotes)
	}
	for _, path := range paths {
		if err := e.checkFile(path); err != nil {
			found = append(found, err)
		}
	}
	if len(found) > 0 {
		return errors.Join(found...)
	}
	return wrap(e.db.CheckLevels(nil), "check levels of "+e.dir)
}

// Files implements engine.FileLister.
func (e *Engine) Files() (files []engine.File, _ error) {
	paths, err := e.livePaths()
	for _, path := range paths {
		number, _ := fileNumber(e.options.FS.PathBase(path))
		sum, _ := e.noting.ledger.get(number)
		files = append(files, engine.File{
			Path: path, Bytes: sum.size, CRC: sum.whole,
			Check: func() error { return e.checkFile(path) },
		})
	}
	return files, err
}

// livePaths are the tables and blob files that are the state.
func (e *Engine) livePaths() ([]string, error) {
	levels, err := e.db.SSTables()
	if err != nil {
		return nil, wrap(err, "list tables")
	}
	live := map[uint64]bool{}
	for _, tables := range levels {
		for _, t := range tables {
			live[uint64(t.BackingSSTNum)] = true
		}
	}
	var paths []string
	for _, number := range slices.Sorted(maps.Keys(live)) {
		paths = append(paths, e.path(number, tableSuffix))
	}
	for _, number := range e.noting.blobs.list() {
		paths = append(paths, e.path(number, blobSuffix))
	}
	return paths, nil
}

// The ends of names of files that have a number.
const (
	tableSuffix = ".sst"
	blobSuffix  = ".blob"
)

func (e *Engine) path(number uint64, suffix string) string {
	return e.options.FS.PathJoin(e.dir, fmt.Sprintf("%06d%s", number, suffix))
}

// checkFile reads a whole table or blob file. One that a compaction has deleted passes.
func (e *Engine) checkFile(path string) error {
	number, _ := fileNumber(e.options.FS.PathBase(path))
	err := e.checkBlocks(path)
	if sum, ok := e.noting.ledger.get(number); ok && err == nil {
		err = e.compareTable(path, sum, true)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	live, err := e.livePaths()
	if slices.Contains(live, path) {
		return damageAt(path, 0, "the file is missing")
	}
	return err
}

// checkBlocks verifies the blocks of a table or a blob file.
func (e *Engine) checkBlocks(path string) error {
	if strings.HasSuffix(path, blobSuffix) {
		readable, err := e.openReadable(path)
		if err != nil {
			return err
		}
		if err := checkValues(readable); err != nil {
			return tableDamage(path, err)
		}
		return nil
	}
	r, err := e.openTable(path)
	if err != nil {
		return err
	}
	if err := errors.Join(r.ValidateBlockChecksums(), r.Close()); err != nil {
		return tableDamage(path, err)
	}
	return nil
}

// openTable opens a table past Pebble's caches.
func (e *Engine) openTable(path string) (*sstable.Reader, error) {
	readable, err := e.openReadable(path)
	if err != nil {
		return nil, err
	}
	r, err := sstable.NewReader(context.Background(), readable, e.options.MakeReaderOptions())
	if err != nil {
		return nil, tableDamage(path, errors.Join(err, readable.Close()))
	}
	return r, nil
}

func (e *Engine) openReadable(path string) (objstorage.Readable, error) {
	file, err := e.options.FS.Open(path)
	if err != nil {
		return nil, wrap(err, "open "+path)
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return nil, joinClose(wrap(err, "read "+path), file)
	}
	return readable, nil
}
