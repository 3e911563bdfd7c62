package raftlog

import (
	"sync/atomic"
	"time"
)

// Busy is how long the write and the sync that are under way have taken so far, 0 if there
// are none. It does not wait for them.
func (w *Writer) Busy() time.Duration { return w.disk.elapsed() }

// stopwatch is started and stopped by one goroutine, and read by others.
type stopwatch struct {
	made time.Time
	// began is when it was started, in nanoseconds since made and one more, 0 if it stands.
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
