package pebble

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// blobsOf are the names of the blob files among others, ascending.
func blobsOf(files map[string][]byte) []string {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if strings.HasSuffix(name, blobSuffix) {
			names = append(names, name)
		}
	}
	return names
}

// TestDamagedBlobFiles: a blob file that is cut, flipped or gone is refused by its name, also
// by an engine that has lost its ledger.
func TestDamagedBlobFiles(t *testing.T) {
	whole := chained(t)
	names := blobsOf(whole)
	if len(names) == 0 {
		t.Fatalf("no values are apart: %v", slices.Sorted(maps.Keys(whole)))
	}
	name := names[0]
	path := testDir + "/" + name
	size := len(whole[name])
	for what, ruin := range map[string]func() []byte{
		"gone":    nil,
		"cut":     func() []byte { return whole[name][:size/2] },
		"empty":   func() []byte { return nil },
		"flipped": func() []byte { b := bytes.Clone(whole[name]); b[size/3] ^= 4; return b },
	} {
		for _, ledger := range []bool{true, false} {
			files := maps.Clone(whole)
			if !ledger {
				delete(files, ledgerName)
			}
			if delete(files, name); ruin != nil {
				files[name] = ruin()
			}
			e, err := Open(testDir, Options{FS: diskOf(t, files), ReadOnly: true})
			if err == nil {
				if ledger || what != "flipped" {
					t.Errorf("%s, ledger %v: opened", what, ledger)
				}
				err = e.Check()
				noErr(t, e.Close())
			}
			if list := engine.Damages(err); len(list) != 1 || list[0].File != path {
				t.Errorf("%s, ledger %v: %v", what, ledger, err)
			}
		}
	}
}

// TestBlobFileVanishes while the engine runs: the check names it.
func TestBlobFileVanishes(t *testing.T) {
	disk := diskOf(t, chained(t))
	e := mustOpen(t, Options{FS: disk, ReadOnly: true})
	defer e.Close()
	noErr(t, e.Check())
	path := find(t, disk, blobSuffix)
	noErr(t, disk.Remove(path))
	if list := engine.Damages(e.Check()); len(list) != 1 || list[0].File != path {
		t.Errorf("the check says %v", list)
	}
}

// TestLengthsWithoutBlobFiles: reading the length of a value reads no blob file.
func TestLengthsWithoutBlobFiles(t *testing.T) {
	disk := diskOf(t, chained(t))
	e := mustOpen(t, Options{FS: disk, ReadOnly: true})
	defer e.Close()
	for _, name := range blobsOf(filesOf(t, disk)) {
		noErr(t, disk.Remove(disk.PathJoin(testDir, name)))
	}
	it, err := e.NewIter([]byte{3}, []byte{4})
	noErr(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		if want := len(chainValue(it.Key()[1:])); it.ValueBytes() != want {
			t.Errorf("%x has %d bytes, want %d", it.Key(), it.ValueBytes(), want)
		}
	}
	noErr(t, errors.Join(it.Error(), it.Close()))
}

// TestReadOfDamagedBlobFile damages one under a running engine: the read names it, and
// OnFailure is called.
func TestReadOfDamagedBlobFile(t *testing.T) {
	disk := diskOf(t, chained(t))
	var told []error
	e := mustOpen(t, Options{FS: disk, OnFailure: func(err error) { told = append(told, err) }})
	path := find(t, disk, blobSuffix)
	flip(t, disk, path)
	_, err := prefix(e)
	if list := engine.Damages(err); len(list) != 1 || list[0].File != path {
		t.Errorf("the read says %v", err)
	}
	it, err := e.NewIter([]byte{3}, []byte{4})
	noErr(t, err)
	for ok := it.First(); ok; ok = it.Next() {
		_ = it.Value() // who looks at nothing but the error
	}
	if list := engine.Damages(it.Error()); len(list) != 1 || list[0].File != path {
		t.Errorf("the end of a scan says %v", it.Error())
	}
	_ = it.Close()
	if len(told) != 1 || !errors.Is(told[0], kv.ErrCorrupt) {
		t.Errorf("told %v, want the damage once", told)
	}
	_ = e.Close()
}

// Pebble's own check of this value would search for the flipped bit for many seconds.
func TestDamagedLongValueIsNotSearched(t *testing.T) {
	disk, key, value := vfs.NewMem(), []byte{3}, make([]byte, 1<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	e := mustOpen(t, Options{FS: disk})
	b := e.NewBatch()
	noErr(t, errors.Join(b.Set(key, value), b.Commit(), e.Flush()))
	if got, err := e.Get(key); err != nil || !bytes.Equal(got, value) {
		t.Fatalf("before the damage: %d bytes, %v", len(got), err)
	}
	noErr(t, e.Close())
	var told error
	e = mustOpen(t, Options{FS: disk, OnFailure: func(err error) { told = err }})
	flip(t, disk, find(t, disk, blobSuffix))
	_, err := e.Get(key)
	list := engine.Damages(err)
	if len(list) != 1 || list[0].What != "a block fails its checksum" || told == nil {
		t.Errorf("the read says %v, and the owner is told %v", err, told)
	}
	_ = e.Close()
}

// TestOpensOlderFormat opens an engine of a version that stored all values in tables.
// Values that are written or compacted from then on go to blob files.
func TestOpensOlderFormat(t *testing.T) {
	disk := vfs.NewMem()
	e := newEngine(testDir, Options{FS: disk})
	e.options.FormatMajorVersion = pebble.FormatTableFormatV6
	noErr(t, e.open())
	chain(t, e, 1, 50)
	noErr(t, e.Close())
	if names := blobsOf(filesOf(t, disk)); len(names) != 0 {
		t.Fatalf("the older format has %v", names)
	}
	for i := range 2 {
		e = mustOpen(t, Options{FS: disk})
		if count, err := prefix(e); err != nil || count != uint64(50+50*i) {
			t.Errorf("%d commits, %v", count, err)
		}
		noErr(t, e.Check())
		if i == 0 {
			chain(t, e, 51, 100)
		}
		noErr(t, e.Close())
	}
	if len(blobsOf(filesOf(t, disk))) == 0 {
		t.Error("values are still in tables")
	}
}

// TestLedgerWithoutBlobFiles is as a program leaves it that knew only tables: no damage, and the
// next start completes it.
func TestLedgerWithoutBlobFiles(t *testing.T) {
	files := chained(t)
	lines := files[ledgerName]
	files[ledgerName] = nil
	for ; len(lines) > 0; lines = lines[lineBytes:] {
		number, _, _ := decodeLine(lines[:lineBytes])
		if files[fmt.Sprintf("%06d%s", number, blobSuffix)] == nil {
			files[ledgerName] = append(files[ledgerName], lines[:lineBytes]...)
		}
	}
	disk := diskOf(t, files)
	e := mustOpen(t, Options{FS: disk})
	noErr(t, e.Check())
	number, _ := fileNumber(disk.PathBase(find(t, disk, blobSuffix)))
	if _, ok := e.noting.ledger.get(number); !ok {
		t.Errorf("the ledger still lacks %d", number)
	}
	noErr(t, e.Close())
}

// TestBlobFilesGiveSpaceBack deletes most of many long values, and has their space back.
func TestBlobFilesGiveSpaceBack(t *testing.T) {
	disk := vfs.NewMem()
	e := mustOpen(t, Options{FS: disk, MemtableBytes: 1 << 20, Compression: engine.Uncompressed})
	defer func() { noErr(t, e.Close()) }()
	all := engine.Span{Start: []byte{versionSpace}, End: []byte{versionSpace + 1}}
	const keys, size = 1000, 8 << 10
	for first := 0; first < keys; first += 100 { // so each blob file will keep one value
		b := e.NewBatch()
		for i := first; i < first+100; i++ {
			noErr(t, b.Set(benchKey(i, 7), bytes.Repeat([]byte{byte(i)}, size)))
		}
		noErr(t, b.Commit())
		noErr(t, e.Flush())
	}
	noErr(t, e.db.Compact(t.Context(), all.Start, all.End, false))
	before, _ := e.DiskUsage()
	if before < keys*size || e.Metrics()["blob_file_bytes"] < keys*size {
		t.Fatalf("%d bytes on disk, %v", before, e.Metrics())
	}
	empty(t, e, keys)
	// Pebble's own compactions leave the values where they are.
	noErr(t, e.db.Compact(t.Context(), all.Start, all.End, false))
	left, inUse := e.DiskUsage()
	if left < before*9/10 || inUse > before/20 {
		t.Errorf("after a compaction %d bytes of %d are left, %d in use", left, before, inUse)
	}
	// A process that ends now leaves that to the next.
	noErr(t, e.Close())
	e = mustOpen(t, Options{FS: disk, MemtableBytes: 1 << 20, Compression: engine.Uncompressed})
	if again, _ := e.DiskUsage(); again < left*9/10 {
		t.Errorf("the next process counts %d bytes of %d", again, left)
	}
	if !e.hasLeftovers() || !e.reclaimer.running.Load() {
		t.Errorf("the next process leaves it too: %v", e.Metrics())
	}
	e.reclaim(engine.Everything, engine.ReclaimPart)
	e.db.TestOnlyWaitForCleaning()
	if e.hasLeftovers() {
		t.Errorf("there is still much to give back: %v", e.Metrics())
	}
	if after, _ := e.DiskUsage(); after > before/20 {
		t.Errorf("%d bytes of %d are left", after, before)
	}
	for i := range keys {
		value, err := e.Get(benchKey(i, 7))
		if i%100 != 0 && err != engine.ErrNotFound ||
			i%100 == 0 && !bytes.Equal(value, bytes.Repeat([]byte{byte(i)}, size)) {
			t.Fatalf("key %d: %d bytes, %v", i, len(value), err)
		}
	}
	noErr(t, e.Check())
}
