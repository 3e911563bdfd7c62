package enginetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Files is an implementation that keeps files, in the directory db of a file system.
type Files struct {
	Open func(dir string, opts engine.Options) (engine.Engine, error)
	// Spare reports whether a file may be damaged or missing, because other files have
	// the same information.
	Spare func(name string) bool
}

const (
	filesDir = "db"
	// flushes and commitsEach describe the contents of the engine in a damage test.
	flushes     = 5
	commitsEach = 20
)

// RunDamage damages every file of a closed engine: it flips bits, truncates the file, and
// removes it. The engine must then have its whole state, or return an error that is
// kv.ErrCorrupt and names a file: never an older state, nor a part of it. For a file of
// data, Open itself must return it. places is roughly how many positions are tried in
// each file.
func RunDamage(t *testing.T, f Files, places int) {
	whole := f.write(t)
	for name, data := range whole {
		t.Run(name, func(t *testing.T) {
			step := max(1, len(data)/places)
			for at := step / 2; at < len(data); at += step {
				bad := bytes.Clone(data)
				bad[at] ^= 1 << (at % 8)
				f.judge(t, fmt.Sprintf("a flipped bit at %d", at), whole, name, bad)
				f.judge(t, fmt.Sprintf("cut to %d", at), whole, name, data[:at])
			}
			f.judge(t, "removed", whole, name, nil)
		})
	}
}

// write returns the files of an engine with several tables.
func (f Files) write(t *testing.T) map[string][]byte {
	t.Helper()
	disk := vfs.NewMem()
	e, err := f.Open(filesDir, engine.Options{FS: disk})
	noError(t, err)
	for i := range flushes {
		writeChain(t, e, i*commitsEach, (i+1)*commitsEach)
		noError(t, e.Flush())
	}
	noError(t, e.Close())
	names, err := disk.List(filesDir)
	noError(t, err)
	files := map[string][]byte{}
	for _, name := range names {
		path := disk.PathJoin(filesDir, name)
		if info, err := disk.Stat(path); err == nil && !info.IsDir() {
			files[name] = readAll(t, disk, path)
		}
	}
	return files
}

// chainValue returns the value of a pair. Some are long: engines may store these
// elsewhere.
func chainValue(number []byte) []byte {
	size := 40
	if number[7]%5 == 0 {
		size = 10_000
	}
	return bytes.Repeat(number[7:], size)
}

// writeChain commits the pairs [from, to) that wantChain reads.
func writeChain(t *testing.T, e engine.Engine, from, to int) {
	t.Helper()
	for i := from; i < to; i++ {
		number := binary.BigEndian.AppendUint64(nil, uint64(i))
		commit(t, e, func(b engine.Batch) {
			noError(t, b.Set([]byte{2}, number))
			noError(t, b.Set(append([]byte{3}, number...), chainValue(number)))
		})
	}
}

func readAll(t *testing.T, disk vfs.FS, path string) []byte {
	t.Helper()
	file, err := disk.Open(path)
	noError(t, err)
	data, err := io.ReadAll(file)
	noError(t, errors.Join(err, file.Close()))
	return data
}

// judge opens the files with one of them changed, or removed if data is nil.
func (f Files) judge(
	t *testing.T, what string, whole map[string][]byte, name string, data []byte,
) {
	t.Helper()
	files := maps.Clone(whole)
	files[name] = data
	if data == nil {
		delete(files, name)
	}
	disk := vfs.NewMem()
	noError(t, disk.MkdirAll(filesDir, 0o755))
	for _, name := range slices.Sorted(maps.Keys(files)) {
		file, err := disk.Create(disk.PathJoin(filesDir, name), vfs.WriteCategoryUnspecified)
		noError(t, err)
		_, err = file.Write(bytes.Clone(files[name]))
		noError(t, errors.Join(err, file.Close()))
	}
	isData := strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob")
	if isData && f.read(disk, true) == nil {
		t.Errorf("%s: Check found nothing", what)
	}
	err := f.read(disk, false)
	switch {
	case isData && !errors.Is(err, errRefused):
		t.Errorf("%s: the engine was opened, and then said %v", what, err)
	case err == nil:
	case f.Spare(name):
		t.Errorf("%s: %v", what, err)
	case !errors.Is(err, kv.ErrCorrupt) || !strings.Contains(err.Error(), filesDir+"/"):
		t.Errorf("%s: the error is %v", what, err)
	}
}

// errRefused marks the errors of Open.
var errRefused = errors.New("not opened")

// read opens the files and reads them all, or has them checked.
func (f Files) read(disk *vfs.MemFS, check bool) error {
	e, err := f.Open(filesDir, engine.Options{FS: disk, ReadOnly: check})
	if err != nil {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	if check {
		return errors.Join(e.Check(), e.Close())
	}
	err = wantChain(e)
	_ = e.Close() // a compaction may have met the damage
	return err
}

// wantChain reads all pairs, and returns an error if one is missing or wrong.
func wantChain(e engine.Reader) error {
	it, err := e.NewIter([]byte{3}, []byte{4})
	if err != nil {
		return err
	}
	count := uint64(0)
	for ok := it.First(); ok; ok = it.Next() {
		number := binary.BigEndian.AppendUint64([]byte{3}, count)
		if !bytes.Equal(it.Key(), number) || !bytes.Equal(it.Value(), chainValue(number[1:])) {
			return errors.Join(it.Close(),
				fmt.Errorf("pair %d is %x, %x", count, it.Key(), it.Value()))
		}
		count++
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return err
	}
	if count != flushes*commitsEach {
		return fmt.Errorf("%d commits are left", count)
	}
	_, err = e.Get([]byte{2})
	return err
}
