// Package scrub reads the files of an engine or a log from the disk and verifies their checksums,
// so that damage is found before the data is needed. It changes nothing.
package scrub

import (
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
	// lookPause is how often a waiting Scrubber looks for a demand, which lasts for urgentFor.
	lookPause = 250 * time.Millisecond
	urgentFor = 5 * time.Second
	// firstPauseMax keeps restarts from preventing all rounds of a long Interval.
	firstPauseMax = 15 * time.Second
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
	// Pause returns how long to wait after a read.
	Pause func(bytes int, took time.Duration, urgent bool) time.Duration

	bytes atomic.Int64

	mu sync.Mutex
	// damaged has the error of each damaged file. One that a compaction has replaced is dropped.
	damaged map[string]error
	// covered is when the last complete round began. An operator waits for one since demanded.
	covered, demanded, urgentUntil time.Time
}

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

// Demand reports whether all files were read since a time. If not, it hurries for some seconds.
func (s *Scrubber) Demand(since time.Time) (done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since.After(s.demanded) {
		s.demanded = since
	}
	s.urgentUntil = time.Now().Add(urgentFor)
	return !s.covered.Before(since)
}

func (s *Scrubber) isUrgent() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.covered.Before(s.demanded) && time.Now().Before(s.urgentUntil)
}

// Run makes rounds until ctx ends.
func (s *Scrubber) Run(ctx context.Context) {
	for due := time.Now().Add(min(s.Interval, firstPauseMax)); clock.Sleep(ctx, lookPause); {
		if !time.Now().Before(due) || s.isUrgent() {
			s.round(ctx)
			due = time.Now().Add(s.Interval)
		}
	}
}

func (s *Scrubber) round(ctx context.Context) {
	began, buf := time.Now(), directio.Buffer(chunkBytes)
	files, err := s.Files()
	complete, found := err == nil, map[string]error{}
	for _, i := range rand.Perm(len(files)) { // so that restarts starve none
		switch err := s.check(ctx, &files[i], buf); {
		case ctx.Err() != nil:
			return
		case errors.Is(err, kv.ErrCorrupt):
			found[files[i].Path] = err
			s.note(files[i].Path, err)
		case err != nil: // such as too many open files
			complete = false
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if complete {
		s.covered, s.damaged = began, found
	}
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
func (s *Scrubber) check(ctx context.Context, file *engine.File, buf []byte) error {
	if file.Changes {
		return lastingDamage(ctx, file)
	}
	sum, err := s.read(ctx, file, buf)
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
