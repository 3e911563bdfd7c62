// Package watermark records in a separate file, the note, how far an append-only file is
// synced. On its own, such a file can't distinguish a torn tail from corruption of synced
// data, because only its last bytes say how long it was. With a note, both files would
// have to be damaged at once.
//
//	append ─▶ sync ─▶ Set ─▶ "file 7 was synced up to 4096"
//
// The note itself is not synced: it survives a killed process, and after a power loss may
// be stale or missing. So it is always a lower bound.
//
// Invariants:
//
//  1. Set is called only after the corresponding sync has returned.
//  2. The note fits in one sector, so updates are atomic. A bad checksum means damage,
//     but loses no data.
package watermark

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Mark records that the first End bytes of file number File were synced. The zero Mark
// means unknown.
type Mark struct {
	File uint64
	End  int64
	// Sum distinguishes the file from others that had its number: a checksum of something
	// in its first End bytes, 0 for none.
	Sum uint32
}

// ErrDamaged means that a note fails its checks.
var ErrDamaged = errors.New("the note of what was synced is damaged")

const (
	magic     = "MIRUMRK\n"
	noteBytes = 32
	category  = vfs.DiskWriteCategory("watermark")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (m Mark) encode(b *[noteBytes]byte) {
	copy(b[:], magic)
	binary.LittleEndian.PutUint64(b[8:], m.File)
	binary.LittleEndian.PutUint64(b[16:], uint64(m.End))
	binary.LittleEndian.PutUint32(b[24:], m.Sum)
	binary.LittleEndian.PutUint32(b[28:], crc32.Checksum(b[:28], castagnoli))
}

// Read returns the Mark stored at path, the zero Mark if there is none. It returns
// ErrDamaged for one that fails its checks.
func Read(files vfs.FS, path string) (Mark, error) {
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Mark{}, nil
	}
	if err != nil {
		return Mark{}, fmt.Errorf("open %s: %w", path, err)
	}
	data, err := io.ReadAll(io.LimitReader(f, noteBytes+1))
	if err = errors.Join(err, f.Close()); err != nil {
		return Mark{}, fmt.Errorf("read %s: %w", path, err)
	}
	return decode(data)
}

func decode(data []byte) (Mark, error) {
	if len(data) != noteBytes {
		return Mark{}, ErrDamaged
	}
	m := Mark{
		File: binary.LittleEndian.Uint64(data[8:]),
		End:  int64(binary.LittleEndian.Uint64(data[16:])),
		Sum:  binary.LittleEndian.Uint32(data[24:]),
	}
	var want [noteBytes]byte
	if m.encode(&want); want != [noteBytes]byte(data) {
		return Mark{}, ErrDamaged
	}
	return m, nil
}

// Touch writes the first bytes of the note at path again, and syncs them if durable is set. They
// never change, so the note may be in use.
func Touch(files vfs.FS, path string, durable bool) error {
	if _, err := files.Stat(path); err != nil {
		return err // opening it would make one
	}
	f, err := files.OpenReadWrite(path, category)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte(magic), 0); err == nil && durable {
		err = f.SyncData()
	}
	return errors.Join(err, f.Close())
}

// Note is an open watermark file. It is not safe for concurrent use.
type Note struct {
	path string
	file vfs.File
	last Mark
	buf  [noteBytes]byte
}

// Open opens the note at path. If it is missing, empty or damaged, Open creates it with
// m. The caller syncs the directory.
func Open(files vfs.FS, path string, m Mark) (*Note, error) {
	n := &Note{path: path}
	last, err := Read(files, path)
	if err == nil && last != (Mark{}) {
		n.last = last
	} else if err = n.create(files, m); err != nil {
		return nil, fmt.Errorf("make %s: %w", path, err)
	}
	if n.file, err = files.OpenReadWrite(path, category); err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return n, nil
}

// create writes the file atomically.
func (n *Note) create(files vfs.FS, m Mark) error {
	n.last = m
	m.encode(&n.buf)
	begun := n.path + ".new"
	f, err := files.Create(begun, category)
	if err != nil {
		return err
	}
	_, err = f.Write(n.buf[:])
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return files.Rename(begun, n.path)
}

// Set stores m. It allocates nothing, and does not wait for the disk.
func (n *Note) Set(m Mark) error {
	if m == n.last {
		return nil
	}
	m.encode(&n.buf)
	if _, err := n.file.WriteAt(n.buf[:], 0); err != nil {
		return fmt.Errorf("write %s: %w", n.path, err)
	}
	n.last = m
	return nil
}

// Close closes the file.
func (n *Note) Close() error { return n.file.Close() }
