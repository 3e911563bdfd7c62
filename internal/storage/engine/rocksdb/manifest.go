//go:build rocksdb

package rocksdb

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/watermark"
)

// RocksDB trusts a truncated manifest, and treats a directory without CURRENT as new. It
// would roll back and delete the tables that it does not know. So a watermark file
// records how far the manifest was synced, and is checked before RocksDB opens the
// directory.
const (
	currentName    = "CURRENT"
	manifestPrefix = "MANIFEST-"
	noteName       = "SYNCED"
)

// manifest tracks how far RocksDB's manifest is synced.
type manifest struct {
	files vfs.FS
	dir   string

	mu   sync.Mutex
	note *watermark.Note // nil until something is synced
	mark watermark.Mark
}

func newManifest(files vfs.FS, dir string) *manifest { return &manifest{files: files, dir: dir} }

func (m *manifest) path(name string) string { return m.files.PathJoin(m.dir, name) }

func manifestName(number uint64) string { return fmt.Sprintf("%s%06d", manifestPrefix, number) }

// CheckManifest implements engine.FileLister.
func (e *Engine) CheckManifest() error { return newManifest(e.FS, e.dir).inspect() }

// inspect refuses a directory whose manifest lacks synced records. It changes nothing.
func (m *manifest) inspect() error {
	names, err := m.files.List(m.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("rocksdb: list %s: %w", m.dir, err)
	}
	isTable := func(name string) bool { return strings.HasSuffix(name, ".sst") }
	if !slices.Contains(names, currentName) {
		if slices.ContainsFunc(names, isTable) {
			return engine.Damage{File: m.path(currentName), What: "the file is missing"}
		}
		return nil
	}
	number, err := m.current()
	if err != nil {
		return err
	}
	mark, err := watermark.Read(m.files, m.path(noteName))
	switch {
	case errors.Is(err, watermark.ErrDamaged) || err == nil && mark.File != number:
		return nil // the note is lost, or is about an earlier manifest
	case err != nil:
		return fmt.Errorf("rocksdb: read the note of the manifest: %w", err)
	}
	return m.compare(mark)
}

// current is the number of the manifest that CURRENT names.
func (m *manifest) current() (uint64, error) {
	path := m.path(currentName)
	f, err := m.files.Open(path)
	if err != nil {
		return 0, fmt.Errorf("rocksdb: open %s: %w", path, err)
	}
	text, err := io.ReadAll(io.LimitReader(f, 100))
	if err = errors.Join(err, f.Close()); err != nil {
		return 0, fmt.Errorf("rocksdb: read %s: %w", path, err)
	}
	digits, named := strings.CutPrefix(strings.TrimSuffix(string(text), "\n"), manifestPrefix)
	number, err := strconv.ParseUint(digits, 10, 64)
	if !named || err != nil || string(text) != manifestName(number)+"\n" {
		return 0, engine.Damage{File: path, What: fmt.Sprintf("it names no manifest: %q", text)}
	}
	return number, nil
}

// compare checks that a manifest has all synced records.
func (m *manifest) compare(mark watermark.Mark) error {
	path := m.path(manifestName(mark.File))
	sum, size, err := m.sum(path, 0, mark.End, 0)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return engine.Damage{File: path, What: "the file is missing"}
	case err != nil:
		return fmt.Errorf("rocksdb: read %s: %w", path, err)
	case size < mark.End:
		return engine.Damage{File: path, Offset: size, What: fmt.Sprintf(
			"the file ends here, but was synced up to %d", mark.End)}
	case sum != mark.Sum:
		return engine.Damage{File: path, What: fmt.Sprintf(
			"its first %d bytes are not those that were synced", mark.End)}
	}
	return nil
}

// sum adds the bytes [from, to) of a file to a checksum, and returns where it ended.
func (m *manifest) sum(path string, from, to int64, sum uint32) (uint32, int64, error) {
	f, err := m.files.Open(path)
	if err != nil {
		return 0, 0, err
	}
	data, err := io.ReadAll(io.NewSectionReader(f, from, to-from))
	return crc32.Update(sum, castagnoli, data), from + int64(len(data)), errors.Join(err, f.Close())
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// synced notes that the first end bytes of a manifest are on stable storage.
func (m *manifest) synced(number uint64, end int64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mark.File != number {
		m.mark = watermark.Mark{File: number}
	}
	if end <= m.mark.End {
		return nil
	}
	sum, size, err := m.sum(m.path(manifestName(number)), m.mark.End, end, m.mark.Sum)
	if errors.Is(err, fs.ErrNotExist) || err == nil && size < end {
		return nil // there is a newer one
	}
	if err != nil {
		return fmt.Errorf("rocksdb: read the manifest: %w", err)
	}
	m.mark.End, m.mark.Sum = end, sum
	if m.note == nil {
		if m.note, err = watermark.Open(m.files, m.path(noteName), m.mark); err != nil {
			return fmt.Errorf("rocksdb: %w", err)
		}
	}
	return m.note.Set(m.mark)
}

func (m *manifest) close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.note == nil {
		return nil
	}
	note := m.note
	m.note = nil
	return note.Close()
}
