package enginetest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/faultfs"
)

// RunReadErrors makes one byte of a table or blob file unreadable, by a flipped bit or an
// error of the disk. Each read must then be right or fail. The engine is opened
// read-only, which does not check the files. That models damage that occurs after
// opening, or in old files of a large engine.
//
// It tries the first and last byte of each file, some in between, and every step-th byte of the
// tail, which has the last data block, the filter, the index, the metadata and the footer.
func RunReadErrors(t *testing.T, f Files, step int) {
	disk, want := f.writeLevels(t)
	noError(t, f.readLevels(t, disk, want))
	names, err := disk.List(filesDir)
	noError(t, err)
	for _, name := range names {
		if !strings.HasSuffix(name, ".sst") && !strings.HasSuffix(name, ".blob") {
			continue
		}
		noticed := false
		size := len(readAll(t, disk, disk.PathJoin(filesDir, name)))
		for _, fault := range readFaults(size, step) {
			t.Run(fmt.Sprintf("%s/%d/%d", name, fault.From, fault.Errno), func(t *testing.T) {
				faulty := faultfs.New(disk, 1)
				fault.Files = name
				faulty.Inject(fault)
				err := f.readLevels(t, faulty, want)
				noticed = noticed || err != nil
				if err != nil && fault.From == 0 && fault.Flip != 0 {
					wantError(t, err, kv.ErrCorrupt)
				}
			})
		}
		if !noticed {
			t.Errorf("no read needs %s", name)
		}
		t.Run(name+"/compaction", func(t *testing.T) { f.compactDamaged(t, name) })
	}
}

// compactDamaged checks that a compaction drops no keys that it can't read.
func (f Files) compactDamaged(t *testing.T, name string) {
	disk, want := f.writeLevels(t)
	faulty := faultfs.New(disk, 1)
	e, err := f.Open(filesDir, engine.Options{FS: faulty, CacheBytes: 1})
	noError(t, err)
	faulty.Inject(faultfs.Fault{Ops: faultfs.Read, Files: name, To: 1, Flip: 1})
	_, _ = e.ReclaimAll(), e.Close() // either may fail
	noError(t, f.readLevels(t, disk, want))
}

func readFaults(size, step int) (faults []faultfs.Fault) {
	const tailBytes, inBetween = 2 << 10, 4
	flip := func(at int) faultfs.Fault {
		return faultfs.Fault{
			Ops: faultfs.Read, From: int64(at), To: int64(at + 1), Flip: 1 << (at % 8),
		}
	}
	for at := 0; at < size; at += size/inBetween + 1 {
		failure := flip(at)
		failure.Flip, failure.Errno = 0, syscall.EIO
		faults = append(faults, flip(at), failure)
	}
	for at := size - 1; at > max(size-tailBytes, 0); at -= step {
		faults = append(faults, flip(at))
	}
	return faults
}

// storedPair is a pair that an engine should have.
type storedPair struct{ key, value []byte }

// writeLevels writes three tables side by side, and one above them that replaces some pairs and
// deletes a range. All have range tombstones, at which engines step and seek in other ways.
func (f Files) writeLevels(t *testing.T) (*vfs.MemFS, []storedPair) {
	const tables, each = 3, 40
	disk := vfs.NewMem()
	e, err := f.Open(filesDir, engine.Options{FS: disk})
	noError(t, err)
	name := func(i int) string { return fmt.Sprintf("%03d", i) }
	var pairs []storedPair
	for from := 0; from < tables*each; from += each {
		in, err := e.NewIngest([]engine.Span{
			{Start: versionPrefix(name(from)), End: versionPrefix(name(from+each-1) + "z")},
		})
		noError(t, err)
		for i := from; i < from+each; i++ {
			p := storedPair{versionKey(name(i), 1), bytes.Repeat([]byte{byte(i)}, 7000)}
			noError(t, in.Add(p.key, p.value))
			pairs = append(pairs, p)
		}
		noError(t, in.Commit())
	}
	commit(t, e, func(b engine.Batch) {
		for i := 3; i < len(pairs); i += 7 {
			pairs[i].value = bytes.Repeat([]byte{^byte(i)}, 100*i)
			noError(t, b.Set(pairs[i].key, pairs[i].value))
		}
		noError(t, b.DeleteRange(versionPrefix(name(50)), versionPrefix(name(60))))
	})
	noError(t, e.Close())
	return disk, slices.Delete(pairs, 50, 60)
}

// readLevels reads in all ways. It fails the test for wrong results, and returns the errors.
func (f Files) readLevels(t *testing.T, disk vfs.FS, want []storedPair) error {
	// With so few open tables and no cache, reads also open tables and load their indexes.
	e, err := f.Open(filesDir,
		engine.Options{FS: disk, ReadOnly: true, TablesMax: 20, CacheBytes: 1})
	if err != nil {
		return err
	}
	defer func() { _ = e.Close() }()
	backward := slices.Clone(want)
	slices.Reverse(backward)
	err = errors.Join(
		wantScan(t, e, want, engine.Iterator.First, engine.Iterator.Next),
		wantScan(t, e, backward, engine.Iterator.Last, engine.Iterator.Prev))
	for i := 0; i < len(want); i += 10 {
		p := want[i]
		check := func(value []byte, failure error) {
			if errors.Is(failure, engine.ErrNotFound) ||
				failure == nil && !bytes.Equal(value, p.value) {
				t.Errorf("%q is wrong or missing: %v", p.key, failure)
			}
			err = errors.Join(err, failure)
		}
		check(e.Get(p.key))
		_, value, failure := e.SeekPrefix(p.key[:len(p.key)-8], p.key)
		check(value, failure)
		if i > 0 {
			_, value, failure = e.SeekPrefix(p.key[:1], append(bytes.Clone(want[i-1].key), 0))
			check(value, failure)
		}
	}
	return err
}

// wantScan expects all pairs, or a prefix of them followed by a sticky error.
func wantScan(
	t *testing.T, r engine.Reader, want []storedPair, begin, move func(engine.Iterator) bool,
) error {
	it, err := r.NewIter(nil, nil)
	if err != nil {
		return err
	}
	defer func() { _ = it.Close() }()
	n := 0
	for on := begin(it); on && it.Value() != nil; on, n = move(it), n+1 {
		if n == len(want) || !bytes.Equal(it.Key(), want[n].key) ||
			!bytes.Equal(it.Value(), want[n].value) {
			t.Fatalf("pair %d of a scan is wrong: %q", n, it.Key())
		}
	}
	switch err = it.Error(); {
	case err == nil && n < len(want):
		t.Errorf("a scan ends after %d of %d pairs, without an error", n, len(want))
	case err != nil && (move(it) || begin(it) || it.SeekGE(want[0].key) || it.Error() == nil):
		t.Errorf("the iterator forgets its error: %v", err)
	}
	return err
}
