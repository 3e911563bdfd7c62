package node

import (
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// slowAfter is how long an operation on a file may take before the disk is called
	// slow.
	slowAfter = time.Second
	// slowPause is the time between two log lines about a slow disk.
	slowPause = time.Minute
)

// slowDisk reports writes and syncs of the disk that take long, while they are still
// running. It counts all of them, and logs one a minute.
type slowDisk struct {
	// engine and raftLog count the slow operations. A long one is counted repeatedly.
	engine, raftLog atomic.Int64
	// watched stops the health checks of the engine's files.
	watched io.Closer
	// reported is true if the log's running operation has been counted. Only
	// space.run uses it.
	reported bool

	mu sync.Mutex // guards the fields below
	// last is when an operation was last seen to be slow.
	last time.Time
	// Until quietUntil nothing is logged. leftOut counts the operations that were not
	// logged.
	quietUntil time.Time
	leftOut    int
}

// watchEngine wraps the engine's file system with health checks.
func (s *slowDisk) watchEngine(files vfs.FS, log *slog.Logger) vfs.FS {
	files, s.watched = vfs.WithDiskHealthChecks(files, slowAfter, nil, s.onSlowEngine(log))
	return files
}

// onSlowEngine returns the callback for slow operations of the engine. During a long
// one it is called repeatedly.
func (s *slowDisk) onSlowEngine(log *slog.Logger) func(vfs.DiskSlowInfo) {
	return func(i vfs.DiskSlowInfo) {
		s.engine.Add(1)
		s.report(log, i.OpType.String(), i.Path, i.Duration)
	}
}

// checkLog reports a write or a sync of the Raft log that has taken long so far.
func (s *slowDisk) checkLog(dir string, took time.Duration, log *slog.Logger) {
	slow := took > slowAfter
	switch {
	case slow && s.reported:
		s.mu.Lock()
		s.last = time.Now()
		s.mu.Unlock()
	case slow:
		s.raftLog.Add(1)
		s.report(log, "write or sync", dir, took)
	}
	s.reported = slow
}

func (s *slowDisk) report(log *slog.Logger, operation, path string, took time.Duration) {
	s.mu.Lock()
	now := time.Now()
	s.last = now
	if now.Before(s.quietUntil) {
		s.leftOut++
		s.mu.Unlock()
		return
	}
	untold := s.leftOut
	s.quietUntil, s.leftOut = now.Add(slowPause), 0
	s.mu.Unlock()
	log.Warn("the disk is slow, and writes wait for it: look for other programs that use it, "+
		"or for a failing disk", "operation", operation, "path", path,
		"took", took.Round(time.Millisecond), "left_out", untold)
}

// isSlow reports whether the disk was slow within the last minute.
func (s *slowDisk) isSlow() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.last.IsZero() && time.Since(s.last) < slowPause
}

// close stops the health checks.
func (s *slowDisk) close() error {
	if s.watched == nil {
		return nil
	}
	return s.watched.Close()
}
