package raftlog

import (
	"sync/atomic"
	"time"
)

// Busy returns how long the current write and sync have been running, or 0 if the writer
// is idle. It does not block.
func (w *Writer) Busy() time.Duration { return w.disk.elapsed() }

// TakeSyncs returns the latency of the writes and syncs since its last call, 0 if there were none.
// The current one counts once it has run for longer than the others.
func (w *Writer) TakeSyncs() (mean, longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.syncs
	w.syncs = syncTimes{}
	if busy := w.Busy(); busy > s.longest {
		s.add(busy)
	}
	return s.mean(), s.longest
}

// smallBytesMax bounds the writes whose time is the disk's latency, and not its throughput.
const smallBytesMax = 256 << 10

// TakeSmallSyncs is TakeSyncs for the small writes that have ended. It counts apart.
func (w *Writer) TakeSmallSyncs() (mean, longest time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.smallSyncs
	w.smallSyncs = syncTimes{}
	return s.mean(), s.longest
}

type syncTimes struct {
	count          int
	total, longest time.Duration
}

func (s *syncTimes) mean() time.Duration { return s.total / time.Duration(max(s.count, 1)) }

func (s *syncTimes) add(took time.Duration) {
	*s = syncTimes{s.count + 1, s.total + took, max(s.longest, took)}
}

// endSync stops the stopwatch, and counts its time if there were entries to sync.
func (w *Writer) endSync(entryBytes int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if took := w.disk.elapsed(); entryBytes > 0 {
		if w.syncs.add(took); entryBytes <= smallBytesMax {
			w.smallSyncs.add(took)
		}
	}
	w.disk.stop()
}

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
