//go:build rocksdb

package rocksdb

/*
#include "binding.h"
#include <stdlib.h>
*/
import "C"

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"strings"
	"unsafe"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// table is a live table, as the manifest says.
type table struct {
	name string
	size int64
	// sum is the CRC-32C of all its bytes; known says whether the manifest has one.
	sum   uint32
	known bool
}

// liveTables lists the tables in the current manifest.
func (e *Engine) liveTables() ([]table, error) {
	if err := e.enter(); err != nil {
		return nil, err
	}
	r := C.rocks_tables(e.db)
	e.leave()
	defer C.free(unsafe.Pointer(r.text))
	var list []table
	for line := range strings.Lines(C.GoString(r.text)) {
		var t table
		var sum string
		if _, err := fmt.Sscan(line, &t.name, &t.size, &sum); err != nil {
			return nil, fmt.Errorf("rocksdb: list tables: %q: %w", line, err)
		}
		if raw, err := hex.DecodeString(sum); err == nil && len(raw) == 4 {
			t.sum, t.known = binary.BigEndian.Uint32(raw), true
		}
		list = append(list, t)
	}
	return list, nil
}

// Check implements engine.Engine. It compares all bytes of each table with the
// manifest's checksum; RocksDB has checked their order. It reads everything and may run
// beside other work. The error joins an engine.Damage for each damaged file.
func (e *Engine) Check() error {
	list, err := e.liveTables()
	if err != nil {
		return err
	}
	var found []error
	for _, t := range list {
		if err := e.checkTable(t); err != nil {
			found = append(found, err)
		}
	}
	return errors.Join(found...)
}

// Files implements engine.FileLister.
func (e *Engine) Files() (files []engine.File, _ error) {
	list, err := e.liveTables()
	for _, t := range list {
		files = append(files, engine.File{
			Path: e.FS.PathJoin(e.dir, t.name), Bytes: t.size, CRC: t.sum,
			Check: func() error { return e.checkTable(t) },
		})
	}
	return files, err
}

// checkNewest reads the newest tables of a directory, up to engine.OpenCheckBytes. It
// does so before RocksDB may compact them: a block has a checksum, but nothing in it says
// where it belongs, so a compaction would make misplaced blocks into a valid table.
func checkNewest(files vfs.FS, dir string) error {
	if _, err := files.Stat(files.PathJoin(dir, "CURRENT")); err != nil {
		return nil // it is new, or opening it tells what is wrong
	}
	e, err := Open(dir, engine.Options{FS: files, ReadOnly: true, TablesMax: checkTablesMax})
	if err != nil {
		return err
	}
	list, err := e.liveTables()
	slices.SortFunc(list, func(a, b table) int { // names are numbers of six digits or more
		return cmp.Or(cmp.Compare(len(b.name), len(a.name)), cmp.Compare(b.name, a.name))
	})
	left := int64(engine.OpenCheckBytes)
	for _, t := range list {
		if left -= t.size; left < 0 {
			break
		}
		err = errors.Join(err, e.checkTable(t))
	}
	return errors.Join(err, e.Close())
}

// checkTablesMax keeps RocksDB from opening all tables for checkNewest, which reads them
// by itself.
const checkTablesMax = 20

// checkTable reads a whole file. A missing one was compacted meanwhile.
func (e *Engine) checkTable(t table) error {
	path := e.FS.PathJoin(e.dir, t.name)
	f, err := e.FS.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return e.checkGone(t, path)
	}
	if err != nil {
		return fmt.Errorf("rocksdb: open %s: %w", path, err)
	}
	h := crc32.New(castagnoli)
	size, err := io.CopyBuffer(h, struct{ io.Reader }{f}, make([]byte, 256<<10))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("rocksdb: read %s: %w", path, err)
	}
	switch {
	case size != t.size:
		return engine.Damage{
			File: path, Offset: min(size, t.size),
			What: fmt.Sprintf("the file has %d bytes instead of %d", size, t.size),
		}
	case t.known && h.Sum32() == t.sum:
		return nil
	}
	if err := e.checkBlocks(path); err != nil || !t.known {
		return err
	}
	return engine.Damage{
		File: path, What: "its blocks are whole, but it is not the table that was written",
	}
}

// checkGone returns an error if a missing table is still live.
func (e *Engine) checkGone(t table, path string) error {
	list, err := e.liveTables()
	for _, live := range list {
		if live.name == t.name {
			return engine.Damage{File: path, What: "the file is missing"}
		}
	}
	return err
}

// checkBlocks verifies the blocks of a table.
func (e *Engine) checkBlocks(path string) error {
	if err := e.enter(); err != nil {
		return err
	}
	defer e.leave()
	name := C.CString(path)
	defer C.free(unsafe.Pointer(name))
	err := e.wrap(C.rocks_check_table(e.db, name), "check "+path)
	if err == nil || len(engine.Damages(err)) > 0 {
		return err
	}
	return engine.Damage{File: path, What: err.Error()}
}
