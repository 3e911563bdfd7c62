package raftlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/fsync"
	"github.com/miruvor/miruvor/internal/storage/watermark"
)

// resume makes the log ready for appends after a recovery. The recovery has read the page
// cache, which may have more than the disk: after a failed sync Linux marks the pages as
// clean, and a later sync succeeds without writing them. So resume first rewrites the
// head in place from synced, the last offset known to be durable. A crash meanwhile does
// no harm: each sector has its old or its new content, as after any unsynced write.
//
// A head with a clean tail is used again. Otherwise the next segment starts, and its
// header records the end of this one, since leftovers of a torn write could become
// valid again.
func (f *files) resume(synced int64, clean bool) error {
	var err error
	f.note, err = watermark.Open(f.opts.FS, f.path(noteName), watermark.Mark{})
	if err != nil {
		return fmt.Errorf("raft log: %w", err)
	}
	if len(f.segments) == 0 {
		return f.begin(segmentHeader{id: 1, floor: 1, firstSeq: f.nextSeq}, 0)
	}
	head := f.head()
	if err := f.reopen(head, synced); err != nil {
		return fmt.Errorf("reopen raft log %s: %w", head.path, err)
	}
	f.synced = head.end
	if err := fsync.Dir(f.opts.FS, f.opts.Dir); err != nil {
		return err
	}
	if err := f.markAgain(); err != nil {
		return err
	}
	if err := f.tidySpares(); err != nil {
		return err
	}
	if !clean {
		return f.rotate(0)
	}
	return f.mark()
}

// reopen makes a recovered segment writable, and all its contents durable.
func (f *files) reopen(s *segment, synced int64) error {
	file, err := f.opts.FS.OpenReadWrite(s.path, f.category())
	if err != nil {
		return err
	}
	if err = s.writeAgain(file, synced); err == nil {
		err = file.Sync()
	}
	err = errors.Join(err, s.close())
	s.file = file
	return err
}

// writeAgainBytes is the approximate size of each write in writeAgain.
const writeAgainBytes = 1 << 20

// writeAgain rewrites the batches from an offset onwards, in place. It verifies them
// again, because the kernel may have dropped the clean pages and reread them from disk.
func (s *segment) writeAgain(to vfs.File, from int64) error {
	if from >= s.end {
		return nil
	}
	in := scanner{window: window{file: s.file, size: s.filled}, seed: s.seed, offset: from}
	b, err := in.window.at(from, batchHeaderBytes)
	if err != nil {
		return err
	}
	first, _ := decodeBatchHeader(b, s.seed, from)
	in.nextSeq = first.seq
	var again []byte
	for in.offset < s.end {
		at := in.offset
		if _, err := in.next(); err != nil {
			return fmt.Errorf("at offset %d it has changed since it was read: %w", at, err)
		}
		batch, err := in.window.at(at, in.offset-at)
		if err != nil {
			return err
		}
		if again = append(again, batch...); len(again) < writeAgainBytes && in.offset < s.end {
			continue
		}
		if _, err := to.WriteAt(again, in.offset-int64(len(again))); err != nil {
			return err
		}
		again = again[:0]
	}
	return nil
}

// markAgain repeats markContinues for the previous segment if the head is empty. The last
// process may have crashed before writing the marker, or failed to sync it.
func (f *files) markAgain() error {
	n := len(f.segments)
	if n < 2 || f.head().end > segmentHeaderBytes {
		return nil
	}
	before := f.segments[n-2]
	file, err := f.opts.FS.OpenReadWrite(before.path, diskCategory)
	if err != nil {
		return fmt.Errorf("reopen raft log %s: %w", before.path, err)
	}
	err = before.close()
	before.file = file
	return errors.Join(err, f.markContinues(before))
}
