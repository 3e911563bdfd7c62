package pebble

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/directio"
	"github.com/miruvor/miruvor/internal/storage/watermark"
)

const (
	manifestPrefix = "MANIFEST-"
	// noteName is the file that says how far the manifest was synced.
	noteName = "SYNCED"
)

// The categories that Pebble gives the tables of compactions and of flushes.
const (
	compactions vfs.DiskWriteCategory = "pebble-compaction"
	flushes     vfs.DiskWriteCategory = "pebble-memtable-flush"
)

// recordingFS is the file system that Pebble uses. It records how far manifests are
// synced, because their last record can't tell a torn write from damage, and in the
// ledger which tables were written.
type recordingFS struct {
	vfs.FS
	// impatient does not wait for space. It writes the tables of compactions and ingests, which
	// give theirs back when they fail.
	impatient vfs.FS
	path      string
	ledger    *ledger
	blobs     *blobFiles
	events    *events
	traffic   blobTraffic
	failed    blobErrors

	mu   sync.Mutex
	note *watermark.Note // nil until a manifest is synced
	// unnamed are the tables that have no number yet, by path.
	unnamed map[string]tableSum
}

func newRecordingFS(e *Engine, l *ledger, blobs *blobFiles) *recordingFS {
	files := e.options.FS
	return &recordingFS{
		FS: e.waiting, impatient: files, path: files.PathJoin(e.dir, noteName),
		ledger: l, blobs: blobs, events: e.events, unnamed: map[string]tableSum{},
	}
}

// Create implements vfs.FS.
func (n *recordingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	base := n.PathBase(name)
	number, numbered := fileNumber(base)
	if category == compactions || n.events.broken.reason() != nil {
		n.events.retries.wait()
	}
	if numbered {
		if err := n.ledger.free(number); err != nil {
			return nil, err
		}
	}
	isBlob, opened := strings.HasSuffix(base, blobSuffix), category
	if isBlob && n.traffic.create(time.Now()) {
		opened = directio.Category
	}
	files := n.FS
	if category != flushes && (isBlob || strings.HasSuffix(base, tableSuffix)) {
		files = n.impatient
	}
	f, err := files.Create(name, opened)
	if err != nil {
		return f, err
	}
	switch manifest, ok := manifestNumber(base); {
	case ok:
		return &manifestFile{File: f, fs: n, mark: watermark.Mark{File: manifest}}, nil
	case numbered:
		f = &tableFile{File: &chunkedFile{File: f}, done: func(sum tableSum) error {
			if isBlob {
				n.blobs.add(number)
				n.traffic.written(sum.size)
			}
			return n.ledger.add(number, sum)
		}}
		return n.failed.wrap(f, isBlob, category), nil
	case strings.HasSuffix(base, tableSuffix):
		return &tableFile{File: &chunkedFile{File: f}, done: func(sum tableSum) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.unnamed[name] = sum
			return nil
		}}, nil
	}
	return f, nil
}

// Open implements vfs.FS.
func (n *recordingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := n.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, blobSuffix) {
		return f, err
	}
	n.traffic.open()
	if err := checkFooter(f, name); err != nil {
		var d Damage
		if errors.As(err, &d) {
			n.events.damaged(d)
		}
		return nil, joinClose(err, f)
	}
	if !slices.Contains(opts, vfs.RandomReadsOption) {
		return f, nil // it is not read block by block for a client
	}
	return longBlockChecker{File: f, path: name, damaged: n.events.damaged}, nil
}

// Link implements vfs.FS. It is how a table of an ingest gets its number.
func (n *recordingFS) Link(oldname, newname string) error {
	n.mu.Lock()
	sum, known := n.unnamed[oldname]
	n.mu.Unlock()
	number, ok := fileNumber(n.PathBase(newname))
	if ok {
		if err := n.ledger.free(number); err != nil {
			return err
		}
	}
	if err := n.FS.Link(oldname, newname); err != nil || !ok || !known {
		return err
	}
	return n.ledger.add(number, sum)
}

// Remove implements vfs.FS.
func (n *recordingFS) Remove(name string) error {
	number, numbered := fileNumber(n.PathBase(name))
	if numbered {
		n.blobs.remove(number) // first: who knows of it and finds no file reports damage
	}
	if err := n.FS.Remove(name); err != nil {
		return err
	}
	if numbered {
		n.ledger.forget(number)
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.unnamed, name)
	return nil
}

// Unwrap implements vfs.FS.
func (n *recordingFS) Unwrap() vfs.FS { return n.FS }

func (n *recordingFS) set(m watermark.Mark) (err error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.note == nil {
		if n.note, err = watermark.Open(n.FS, n.path, m); err != nil {
			return err
		}
	}
	return n.note.Set(m)
}

func (n *recordingFS) close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	err := n.ledger.close()
	if n.note == nil {
		return err
	}
	note := n.note
	n.note = nil
	return errors.Join(err, note.Close())
}

// manifestFile is a manifest, written by one goroutine. Even after a crash, it must not
// list tables that the ledger lacks.
type manifestFile struct {
	vfs.File
	fs *recordingFS
	// mark is the watermark once everything is synced, unless a write failed, so that a
	// part of it may be in the file, or a sync, so that the next one proves nothing.
	mark watermark.Mark
	torn bool
}

// Write implements vfs.File. The bytes are summed up first: files may change them.
func (f *manifestFile) Write(p []byte) (int, error) {
	if err := f.fs.ledger.sync(); err != nil {
		return 0, err
	}
	f.mark.End += int64(len(p))
	f.mark.Sum = crc32.Update(f.mark.Sum, castagnoli, p)
	n, err := f.File.Write(p)
	f.torn = f.torn || err != nil
	return n, err
}

// Sync implements vfs.File.
func (f *manifestFile) Sync() error { return f.recordSync(f.File.Sync()) }

// SyncData implements vfs.File.
func (f *manifestFile) SyncData() error { return f.recordSync(f.File.SyncData()) }

func (f *manifestFile) recordSync(err error) error {
	if f.torn = f.torn || err != nil; f.torn {
		return err
	}
	return f.fs.set(f.mark)
}

func manifestNumber(name string) (uint64, bool) {
	digits, ok := strings.CutPrefix(name, manifestPrefix)
	if !ok {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 10, 64)
	return number, err == nil
}

// readSynced returns how much of a manifest was synced, the zero Mark if that is
// unknown. If the record of it is damaged, bad says so.
func readSynced(files vfs.FS, dir, manifest string) (synced watermark.Mark, bad, err error) {
	path := files.PathJoin(dir, noteName)
	m, err := watermark.Read(files, path)
	if errors.Is(err, watermark.ErrDamaged) {
		return m, damageAt(path, 0, err.Error()), nil
	}
	if err != nil {
		return m, nil, fmt.Errorf("read the note of the manifest: %w", err)
	}
	if number, ok := manifestNumber(files.PathBase(manifest)); !ok || number != m.File {
		return watermark.Mark{}, nil, nil // a crash came between two manifests
	}
	return m, nil, nil
}
