package sim

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/fsync"
)

// blockBytes is the size of the blocks that a disk writes whole or not at all.
const blockBytes = 4096

// crashImage is a directory after a crash at this moment: the synced data, and each
// unsynced block with a probability of percent. Unlike MemFS.CrashClone it goes through
// the files in the order of their names, so that a seed gives the same image each time.
func crashImage(fs *vfs.MemFS, dir string, percent int, rng *rand.Rand) (*vfs.MemFS, error) {
	synced := fs.CrashClone(vfs.CrashCloneCfg{})
	if percent == 0 {
		return synced, nil
	}
	all := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})
	if percent == 100 {
		return all, nil
	}
	image := vfs.NewCrashableMem()
	if err := image.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	names, err := namesIn(dir, synced, all)
	if err != nil {
		return nil, fmt.Errorf("crash image: %w", err)
	}
	for _, name := range names {
		path := fs.PathJoin(dir, name)
		old, err := readFile(synced, path)
		if err != nil && rng.IntN(100) >= percent {
			continue // its name was not synced
		}
		renamed := err != nil && strings.HasSuffix(name, segmentSuffix)
		recent, err := readFile(all, path)
		if err != nil {
			recent = nil // its removal was not synced
		}
		if renamed {
			old = recent // it was synced under another name
		}
		if err := writeFile(image, path, mixBlocks(old, recent, percent, rng)); err != nil {
			return nil, err
		}
	}
	return image, errors.Join(fsync.Dir(image, dir), fsync.Dir(image, ""))
}

// namesIn are the files of a directory in either of two file systems, sorted.
func namesIn(dir string, a, b *vfs.MemFS) ([]string, error) {
	names, err := b.List(dir)
	if err != nil {
		return nil, err
	}
	more, err := a.List(dir)
	if err == nil {
		names = append(names, more...)
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// mixBlocks returns old with some blocks of recent.
func mixBlocks(old, recent []byte, percent int, rng *rand.Rand) []byte {
	mixed := slices.Clone(old)
	for at := 0; at < len(recent); at += blockBytes {
		end := min(at+blockBytes, len(recent))
		if rng.IntN(100) >= percent {
			continue
		}
		if grow := end - len(mixed); grow > 0 {
			mixed = append(mixed, make([]byte, grow)...)
		}
		copy(mixed[at:], recent[at:end])
	}
	return mixed
}

func readFile(fs vfs.FS, path string) ([]byte, error) {
	f, err := fs.Open(path)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(f)
	return data, errors.Join(err, f.Close())
}

func writeFile(fs vfs.FS, path string, data []byte) error {
	f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// batchMagic begins each batch of the raft log, at a multiple of 8 bytes
// (docs/internals/disk-format.md); its header takes 32.
const (
	batchMagic       = "RMB1"
	batchHeaderBytes = 32
)

// segmentSuffix ends the names of the files that hold batches.
const segmentSuffix = ".log"

// tornImage is a directory after a crash during a write. Its last segment keeps the
// unsynced data before some byte, and each other file all or none of it. It also
// returns where the write was torn, NoRare if there was nothing to tear.
func tornImage(fs *vfs.MemFS, dir string, rng *rand.Rand) (*vfs.MemFS, Rare, error) {
	image := fs.CrashClone(vfs.CrashCloneCfg{})
	all := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rng})
	names, err := image.List(dir)
	if err != nil || len(names) == 0 {
		return image, NoRare, nil // the directory itself was not synced
	}
	slices.Sort(names)
	where := NoRare
	for _, name := range slices.Backward(names) {
		path := fs.PathJoin(dir, name)
		old, errOld := readFile(image, path)
		recent, errRecent := readFile(all, path)
		first, end := changed(old, recent)
		if errOld != nil || errRecent != nil || first == end {
			continue
		}
		torn := recent
		switch segment := strings.HasSuffix(name, segmentSuffix); {
		case segment && where == NoRare:
			torn, where = tornFile(old, recent, rng)
		case rng.IntN(2) == 0:
			torn = old
		}
		if err := writeFile(image, path, torn); err != nil {
			return nil, NoRare, err
		}
	}
	return image, where, fsync.Dir(image, dir)
}

// tornFile returns a file with a torn write, and where it was torn.
func tornFile(old, recent []byte, rng *rand.Rand) ([]byte, Rare) {
	first, end := changed(old, recent)
	cut, where := tear(recent, first, end, rng)
	torn := append(slices.Clone(recent[:cut]), make([]byte, max(0, len(old)-cut))...)
	copy(torn[cut:], old[min(cut, len(old)):])
	return torn, where
}

// changed returns the first byte at which two files differ, and the end of the
// difference.
func changed(old, recent []byte) (first, end int) {
	for first < len(recent) && first < len(old) && old[first] == recent[first] {
		first++
	}
	end = len(recent)
	for end > first && end <= len(old) && old[end-1] == recent[end-1] {
		end--
	}
	return first, end
}

// tear chooses where a write of the bytes from first to end of a file stops: between
// two batches, in a header, or in a body.
func tear(file []byte, first, end int, rng *rand.Rand) (cut int, where Rare) {
	var headers []int
	for at := first &^ 7; at+batchHeaderBytes <= end; at += 8 {
		if string(file[at:at+4]) == batchMagic {
			headers = append(headers, at)
		}
	}
	if len(headers) == 0 {
		return first + rng.IntN(end-first), TornBody
	}
	at := headers[rng.IntN(len(headers))]
	switch rng.IntN(3) {
	case 0:
		return max(first, at), TornBoundary
	case 1:
		return max(first, at+1+rng.IntN(batchHeaderBytes-1)), TornHeader
	}
	body := at + batchHeaderBytes
	return max(first, body+rng.IntN(max(1, end-body))), TornBody
}
