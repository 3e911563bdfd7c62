// Package scrub reads the files of an engine or a log from the disk and verifies their checksums,
// so that damage is found before the data is needed. It changes nothing.
package scrub

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/storage/directio"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

const (
	chunkBytes = 1 << 20
	// lookPause is the time between two checks of a file that is being written.
	lookPause = 250 * time.Millisecond
	// A demand lasts for urgentFor.
	urgentFor = 5 * time.Second
	// firstPauseMax keeps restarts from preventing all rounds of a long Interval.
	firstPauseMax = 15 * time.Second
	// firstCreditBytes is how much the first round reads of what was written since the start.
	firstCreditBytes = 16 << 20
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	clock      sched.RealTime
)

// Scrubber reads all files in rounds. Set the exported fields before Run. The other methods are
// safe for concurrent use, and don't block.
type Scrubber struct {
	FS    vfs.FS
	Files func() ([]engine.File, error)
	// Interval is the time between two rounds.
	Interval time.Duration
	// Rate, unless nil, makes rounds partial, but for those on demand. They read the files that
	// another process has changed, and of the others so many bytes a second, in turn. The first
	// round reads all files from before Run.
	Rate func() int64
	// Pause returns how long to wait after a read.
	Pause func(bytes int, took time.Duration, urgent bool) time.Duration

	bytes atomic.Int64
	// known has the files of the last round. credit is how much more the next ones may read.
	known  map[string]knownFile
	credit int64
	began  time.Time

	mu sync.Mutex
	// damaged has the error of each damaged file. One that a compaction has replaced is dropped.
	damaged map[string]error
	// covered is when the last complete round began. An operator waits for one since demanded.
	covered, demanded, urgentUntil time.Time
	// wake ends the pause between two rounds.
	wake func()
}

// knownFile has the size and time of a file, and when it was last read or else first seen.
type knownFile struct {
	stamp    stamp
	queuedAt time.Time
	// written is its engine.File.Bytes.
	written int64
}

// isTamperedSince reports whether a file has changed otherwise than its owner's writes explain.
func (f knownFile) isTamperedSince(old knownFile) bool {
	return (f.stamp != old.stamp) != (f.written != old.written) || f.stamp.bytes < f.written
}

// stamp is zero for a file that is missing.
type stamp struct{ bytes, nanos int64 }

// Bytes returns how much has been read.
func (s *Scrubber) Bytes() int64 { return s.bytes.Load() }

// Damage returns the error of the first damaged file, nil if there is none.
func (s *Scrubber) Damage() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if paths := slices.Sorted(maps.Keys(s.damaged)); len(paths) > 0 {
		return s.damaged[paths[0]]
	}
	return nil
}

// Demand reports whether all files were read since a time. If not, it hurries for some seconds,
// so the caller repeats it.
func (s *Scrubber) Demand(since time.Time) (done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since.After(s.demanded) {
		s.demanded = since
	}
	s.urgentUntil = time.Now().Add(urgentFor)
	if done = !s.covered.Before(since); !done && s.wake != nil {
		s.wake()
	}
	return done
}

func (s *Scrubber) isUrgent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.covered.Before(s.demanded) && time.Now().Before(s.urgentUntil)
}

// Run makes rounds until ctx ends.
func (s *Scrubber) Run(ctx context.Context) {
	s.began = time.Now()
	for pause := min(s.Interval, firstPauseMax); ctx.Err() == nil; pause = s.Interval {
		waiting, wake := context.WithCancel(ctx)
		s.mu.Lock()
		s.wake = wake
		s.mu.Unlock()
		clock.Sleep(waiting, pause)
		if wake(); ctx.Err() == nil {
			s.round(ctx, s.isUrgent() || s.Rate == nil)
		}
	}
}

func (s *Scrubber) round(ctx context.Context, all bool) {
	began, buf := time.Now(), sync.OnceValue(func() []byte { return directio.Buffer(chunkBytes) })
	files, err := s.Files()
	complete, found := err == nil, map[string]error{}
	for _, file := range s.choose(files, all) {
		switch err := s.check(ctx, &file, buf); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, kv.ErrCorrupt):
			found[file.Path] = err
			s.note(file.Path, err)
		case err != nil: // such as too many open files
			complete = false
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if complete {
		s.damaged = found
	}
	if complete && all {
		s.covered = began
	}
}

// choose returns the files that a round reads. They include those that were found damaged.
func (s *Scrubber) choose(files []engine.File, all bool) []engine.File {
	// Files of one age come in any order, so that restarts starve none. New ones come last: writes
	// may make more of them than the rounds can read.
	rand.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	before, now := s.known, time.Now()
	queuedAt := func(f engine.File) time.Time { return cmp.Or(before[f.Path].queuedAt, now) }
	slices.SortStableFunc(files, func(a, b engine.File) int {
		return queuedAt(a).Compare(queuedAt(b))
	})
	if s.known = map[string]knownFile{}; !all {
		s.credit = min(s.credit, 0) + s.Rate()*int64(s.Interval/time.Second)
	}
	if before == nil {
		s.credit += firstCreditBytes
	}
	return slices.DeleteFunc(files, func(file engine.File) bool {
		old, isKnown := before[file.Path]
		next, waits := knownFile{s.stampOf(file.Path), now, file.Bytes}, false
		switch {
		case all, next.stamp == stamp{}, s.isDamaged(file.Path):
		case isKnown && next.isTamperedSince(old):
		case before == nil && next.stamp.nanos <= s.began.UnixNano():
		case s.credit > 0:
			s.credit -= file.Bytes
		default:
			next.queuedAt, waits = queuedAt(file), true
		}
		s.known[file.Path] = next
		return waits
	})
}

func (s *Scrubber) stampOf(path string) stamp {
	info, err := s.FS.Stat(path)
	if err != nil {
		return stamp{}
	}
	return stamp{info.Size(), info.ModTime().UnixNano()}
}

func (s *Scrubber) isDamaged(path string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.damaged[path] != nil
}

func (s *Scrubber) note(path string, damage error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.damaged == nil {
		s.damaged = map[string]error{}
	}
	s.damaged[path] = damage
}

// check returns kv.ErrCorrupt if a file is damaged.
func (s *Scrubber) check(ctx context.Context, file *engine.File, buf func() []byte) error {
	if file.Changes {
		return lastingDamage(ctx, file)
	}
	sum, err := s.read(ctx, file, buf())
	switch {
	case errors.Is(err, syscall.EIO), errors.Is(err, io.EOF):
		return engine.Damage{File: file.Path, What: "it can't be read to its end: " + err.Error()}
	case file.CRC == 0, errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.EINVAL):
		return file.Check()
	case err == nil && sum != file.CRC:
		return engine.Damage{File: file.Path, What: "the file fails its checksum"}
	}
	return err
}

// lastingDamage returns the error of a file's check if that stays the same for a second.
func lastingDamage(ctx context.Context, file *engine.File) error {
	first := file.Check()
	for range time.Second / lookPause {
		if !errors.Is(first, kv.ErrCorrupt) || !clock.Sleep(ctx, lookPause) {
			return nil
		}
		if again := file.Check(); again == nil || again.Error() != first.Error() {
			return nil
		}
	}
	return first
}

func (s *Scrubber) read(ctx context.Context, file *engine.File, buf []byte) (sum uint32, _ error) {
	f, err := s.FS.Open(file.Path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }()
	directio.ReadDirectly(f)
	for left := file.Bytes; left > 0; {
		began := time.Now()
		n, err := f.Read(buf)
		if err != nil && n == 0 {
			return 0, err
		}
		sum, left = crc32.Update(sum, castagnoli, buf[:n]), left-int64(n)
		s.bytes.Add(int64(n))
		if !clock.Sleep(ctx, s.Pause(n, time.Since(began), s.isUrgent())) {
			return 0, ctx.Err()
		}
	}
	return sum, nil
}
