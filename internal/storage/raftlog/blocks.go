package raftlog

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/storage/directio"
)

const (
	blockBytes = directio.BlockBytes
	// blockWriteBytesMax is the largest single write of a blockWriter.
	blockWriteBytesMax = 2 << 20
)

// blockWriter appends to segments in whole blocks. That allows direct I/O and spares the
// kernel a read-modify-write.
//
//	│ block        │ block        │ block        │
//	  same bytes ▲ new bytes                ▲ zeros
//	             end
type blockWriter struct {
	// buf starts with the used part of the last block written, which ends at offset end
	// of segment last.
	buf  []byte
	last *segment
	end  int64
}

// write appends p to s, zero-padded to the end of the block or segment.
func (w *blockWriter) write(s *segment, p []byte) error {
	used, err := w.begin(s)
	if err != nil {
		return err
	}
	w.last = nil // until all is written
	at, end := s.end-int64(used), s.end+int64(len(p))
	for len(p) > 0 {
		n := copy(w.buf[used:], p)
		p, used = p[n:], used+n
		padded := int(min(int64(used+blockBytes-1)&^(blockBytes-1), max(s.capacity, end)-at))
		clear(w.buf[used:padded])
		if _, err := s.file.WriteAt(w.buf[:padded], at); err != nil {
			return fmt.Errorf("write raft log %s: %w", s.path, err)
		}
		s.filled = max(s.filled, at+int64(padded))
		whole := used &^ (blockBytes - 1)
		at, used = at+int64(whole), copy(w.buf, w.buf[whole:used])
	}
	w.last, w.end = s, end
	return nil
}

// begin loads the used part of s's last block into buf, and returns its length.
func (w *blockWriter) begin(s *segment) (int, error) {
	used := s.end % blockBytes
	if w.last == s && w.end == s.end {
		return int(used), nil
	}
	if w.buf == nil {
		w.buf = directio.Buffer(int(min(blockWriteBytesMax, s.capacity&^(blockBytes-1)+blockBytes)))
	}
	if used == 0 {
		return 0, nil
	}
	before, err := s.readAt(s.end-used, used)
	return copy(w.buf, before), err
}
