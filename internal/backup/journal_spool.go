package backup

import (
	"bufio"
	"crypto/sha256"
	"io"
	"os"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/kv"
)

// spool is a temporary file to which many tracks append at once.
type spool struct {
	file *os.File
	// size may grow up to sizeMax.
	size, sizeMax atomic.Int64
}

// roomShare bounds a track to this share of the room that is left. So a tenant that floods the
// spool reaches its bound first, and the others go on.
const roomShare = 4

var errNoRoom = kv.Because(kv.ErrNoSpace, "the changes exceed their share of the free disk space")

// track is a sequence of blocks in a spool. One goroutine uses it at a time.
type track struct {
	spool   *spool
	extents []extent
	// bytes includes those of failed appends.
	bytes int64
}

type extent struct{ offset, bytes int64 }

// append adds the blocks that fill writes, or after an error none of them.
func (t *track) append(fill func(*writer) error) error {
	before, buffer := len(t.extents), bufio.NewWriter(t)
	out := &writer{w: buffer, sum: sha256.New(), in: &counts{}}
	err := fill(out)
	if err == nil {
		err = out.flush()
	}
	if err == nil {
		err = buffer.Flush()
	}
	if err != nil {
		t.extents = t.extents[:before]
	}
	return err
}

// Write implements io.Writer.
func (t *track) Write(p []byte) (int, error) {
	n := int64(len(p))
	if t.bytes+n > (t.spool.sizeMax.Load()-t.spool.size.Load())/roomShare {
		return 0, errNoRoom
	}
	offset := t.spool.size.Add(n) - n
	t.extents, t.bytes = append(t.extents, extent{offset, n}), t.bytes+n
	return t.spool.file.WriteAt(p, offset)
}

func (t *track) copyTo(out *writer, buf []byte) error {
	for _, e := range t.extents {
		blocks := io.NewSectionReader(t.spool.file, e.offset, e.bytes)
		if _, err := io.CopyBuffer(out, blocks, buf); err != nil {
			return err
		}
	}
	return nil
}
