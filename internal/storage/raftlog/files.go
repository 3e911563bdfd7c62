package raftlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/directio"
	"github.com/miruvor/miruvor/internal/storage/fsync"
	"github.com/miruvor/miruvor/internal/storage/watermark"
)

// files manages the log's directory: the live segments, ending with the head, and spare
// files for reuse.
type files struct {
	opts     Options
	stats    *stats
	segments []*segment
	// spares are the paths of unused files.
	spares []string
	// retired are dead segments that a reader may still be reading.
	retired []*segment
	nextSeq uint64
	// synced is the offset up to which the head is durable.
	synced int64
	// note is the watermark file, which records the synced offset outside the head.
	note   *watermark.Note
	blocks blockWriter
	// writing is the time spent in writes since the last sync. It is added to that of the
	// next sync, since direct I/O moves latency from the sync to the write.
	writing time.Duration
}

// noteName is the name of the watermark file.
const noteName = "SYNCED"

func (f *files) head() *segment { return f.segments[len(f.segments)-1] }

func (f *files) path(name string) string { return f.opts.FS.PathJoin(f.opts.Dir, name) }

// category returns the write category for the head. Direct I/O waits for the disk, so it
// is used only with SyncFull, which waits anyway.
func (f *files) category() vfs.DiskWriteCategory {
	if f.opts.Sync == SyncFull {
		return directio.Category
	}
	return diskCategory
}

func (f *files) makeDir() error {
	fs := f.opts.FS
	if _, err := fs.Stat(f.opts.Dir); err == nil {
		return nil
	}
	if err := fs.MkdirAll(f.opts.Dir, 0o700); err != nil {
		return fmt.Errorf("make raft log directory: %w", err)
	}
	return fsync.Dir(fs, fs.PathDir(f.opts.Dir))
}

// rotate syncs the head and starts the next segment, large enough for a batch of
// batchBytes. Dead segments become spares.
func (f *files) rotate(batchBytes int64) error {
	old := f.head()
	if f.synced < old.end {
		if err := f.timedSync(old.file); err != nil {
			return fmt.Errorf("sync raft log %s: %w", old.path, err)
		}
	}
	h := segmentHeader{
		id: old.head.id + 1, prevEnd: old.end, prevSeed: old.seed, firstSeq: f.nextSeq,
	}
	h.floor = h.id
	for _, s := range f.segments {
		if s.pins > 0 {
			h.floor = s.head.id
			break
		}
	}
	if err := f.begin(h, batchBytes); err != nil {
		return err
	}
	if err := f.markContinues(old); err != nil {
		return err
	}
	return f.retire(h.floor)
}

// markContinues records at the end of s that a successor exists, before the successor
// holds data, so that recovery detects its loss.
func (f *files) markContinues(s *segment) error {
	h := batchHeader{seq: f.nextSeq, synced: uint32(s.end), bodySum: markContinues}
	if err := s.writeMarker(h); err != nil {
		return err
	}
	return f.timedSync(s.file)
}

// begin creates a segment and appends it. The file gets its name only after its header
// is synced, so a named file with a bad header is always corrupt.
func (f *files) begin(h segmentHeader, batchBytes int64) error {
	h.salt = mix(f.opts.Salt, h.id)
	s := &segment{
		head:     h,
		seed:     h.seed(),
		path:     f.path(segmentName(h.id)),
		capacity: max(f.opts.SegmentBytes, segmentHeaderBytes+batchBytes+batchHeaderBytes),
		end:      segmentHeaderBytes,
	}
	spare, err := f.openSpare(s)
	if err != nil {
		return fmt.Errorf("make raft log segment %d: %w", h.id, err)
	}
	f.segments = append(f.segments, s)
	f.synced = s.end
	if err := f.initialize(s); err != nil {
		return fmt.Errorf("write raft log segment %d: %w", h.id, err)
	}
	if err := f.opts.FS.Rename(spare, s.path); err != nil {
		return fmt.Errorf("name raft log segment %d: %w", h.id, err)
	}
	return fsync.Dir(f.opts.FS, f.opts.Dir)
}

// openSpare opens a spare file for s, or creates a new one.
func (f *files) openSpare(s *segment) (path string, err error) {
	path = f.path(spareName(s.head.id))
	if n := len(f.spares); n > 0 {
		path, f.spares = f.spares[n-1], f.spares[:n-1]
	} else if err := f.create(path); err != nil {
		return "", err
	}
	if s.file, err = f.opts.FS.OpenReadWrite(path, f.category()); err != nil {
		return "", err
	}
	info, err := s.file.Stat()
	if err != nil {
		return "", errors.Join(err, s.close())
	}
	s.filled = info.Size()
	s.capacity = max(s.capacity, s.filled)
	return path, nil
}

// create makes an empty file.
func (f *files) create(path string) error {
	file, err := f.opts.FS.Create(path, diskCategory)
	if err != nil {
		return err
	}
	return file.Close()
}

// initialize writes the header and the first zeros.
func (f *files) initialize(s *segment) error {
	if s.filled == 0 {
		zeros := make([]byte, min(s.capacity, fillBytes))
		n, err := s.file.Write(zeros)
		if err != nil {
			return err
		}
		s.filled = int64(n)
	}
	if err := s.fill(segmentHeaderBytes); err != nil {
		return err
	}
	// Make sure that the file has the size stated in its header: an earlier sync may have
	// failed to persist it.
	if _, err := s.file.WriteAt(zeros[:1], s.filled-1); err != nil {
		return err
	}
	s.head.bytes = uint32(s.filled)
	var b [segmentHeaderBytes]byte
	s.head.encode(&b)
	if _, err := s.file.WriteAt(b[:], 0); err != nil {
		return err
	}
	return f.timedSync(s.file)
}

// write appends a batch. buf is padded and starts with space for the header.
func (f *files) write(buf []byte, records uint32, bodyBytes int) error {
	size := int64(len(buf))
	// Always leave space for an end marker.
	if head := f.head(); head.end+size+batchHeaderBytes > head.capacity {
		if err := f.rotate(size); err != nil {
			return err
		}
	}
	head := f.head()
	sealRecords(buf[batchHeaderBytes:batchHeaderBytes+bodyBytes], head.seed)
	h := batchHeader{
		bodyBytes: uint32(bodyBytes),
		records:   records,
		seq:       f.nextSeq,
		synced:    uint32(f.synced),
		bodySum:   crc32.Checksum(buf[batchHeaderBytes:batchHeaderBytes+bodyBytes], castagnoli),
	}
	start := time.Now()
	if err := head.writeBatch(&f.blocks, buf, h); err != nil {
		return err
	}
	if f.opts.Sync == SyncFull {
		f.writing += time.Since(start)
	}
	head.end += size
	f.nextSeq++
	return nil
}

// sync makes the head durable.
func (f *files) sync() error {
	head := f.head()
	if f.synced == head.end {
		return nil
	}
	if err := f.timedSync(head.file); err != nil {
		return fmt.Errorf("sync raft log %s: %w", head.path, err)
	}
	f.synced = head.end
	return nil
}

// mark writes the synced offset to the watermark file. It isn't needed after each sync,
// since the next batch has the same information.
func (f *files) mark() error {
	head := f.head()
	return f.note.Set(watermark.Mark{File: head.head.id, End: f.synced, Sum: head.seed})
}

// seal syncs the head and writes an end marker.
func (f *files) seal() error {
	if err := f.sync(); err != nil {
		return err
	}
	head := f.head()
	end := batchHeader{seq: f.nextSeq, synced: uint32(f.synced)}
	if err := head.writeMarker(end); err != nil {
		return err
	}
	if err := f.timedSync(head.file); err != nil {
		return fmt.Errorf("sync raft log %s: %w", head.path, err)
	}
	return f.mark()
}

func (f *files) timedSync(file vfs.File) error {
	start := time.Now()
	err := file.SyncData()
	f.stats.countSync(time.Since(start) + f.writing)
	f.writing = 0
	return err
}

func (f *files) close() (err error) {
	for _, list := range [][]*segment{f.segments, f.retired} {
		for _, s := range list {
			err = errors.Join(err, s.close())
		}
	}
	f.segments, f.retired = nil, nil
	if f.note != nil {
		err = errors.Join(err, f.note.Close())
		f.note = nil
	}
	return err
}

// mix returns the salt of a segment, derived from the log's.
func mix(salt, id uint64) uint64 {
	x := salt + id*0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
