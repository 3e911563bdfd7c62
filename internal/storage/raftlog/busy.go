package raftlog

import (
	"sync/atomic"
	"time"
)

// Busy returns how long the current write and sync have been running, or 0 if the writer
// is idle. It does not block.
func (w *Writer) Busy() time.Duration { return w.disk.elapsed() }

// stopwatch is started and stopped by one goroutine, and read by others.
type stopwatch struct {
	made time.Time
	// began is the start time in nanoseconds since made, plus one; 0 means stopped.
	began atomic.Int64
}

func (s *stopwatch) start() { s.began.Store(int64(time.Since(s.made)) + 1) }
func (s *stopwatch) stop()  { s.began.Store(0) }

func (s *stopwatch) elapsed() time.Duration {
	began := s.began.Load()
	if began == 0 {
		return 0
	}
	return time.Since(s.made) - time.Duration(began-1)
}
