package raftlog

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// wholeBlocks is a file that fails the test at a write of a part of a block.
type wholeBlocks struct {
	vfs.File
	t *testing.T
}

func (f wholeBlocks) WriteAt(p []byte, offset int64) (int, error) {
	if offset%blockBytes != 0 || len(p)%blockBytes != 0 {
		f.t.Errorf("a write of %d bytes at %d", len(p), offset)
	}
	return f.File.WriteAt(p, offset)
}

// The writer changes between two segments, as after a restart or a rotation, and some
// writes are longer than its buffer.
func TestBlockWriterKeepsWhatIsBeforeTheEnd(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random := rand.New(source)
	var segments [2]*segment
	var want [2][]byte
	for i := range segments {
		file, err := vfs.NewMem().OpenReadWrite("segment", diskCategory)
		if err != nil {
			t.Fatal(err)
		}
		segments[i] = &segment{file: wholeBlocks{file, t}, capacity: SegmentBytesDefault}
	}
	var w blockWriter
	for range 40 {
		i := random.IntN(4) / 3
		lengths := []int{8, 1000, blockBytes, 3*blockBytes + 8, blockWriteBytesMax + 16}
		s, p := segments[i], make([]byte, lengths[random.IntN(len(lengths))])
		_, _ = source.Read(p)
		if err := w.write(s, p); err != nil {
			t.Fatal(err)
		}
		s.end, want[i] = s.end+int64(len(p)), append(want[i], p...)
	}
	for i, s := range segments {
		got, err := s.readAt(0, s.filled)
		padded := append(want[i], make([]byte, -len(want[i])&(blockBytes-1))...)
		if err != nil || !bytes.Equal(got, padded) {
			t.Errorf("segment %d has %d other bytes than the %d written: %v",
				i, len(got), len(padded), err)
		}
	}
}
