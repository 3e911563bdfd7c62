package process

import (
	"log/slog"
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

const (
	// Memory is short if a collection leaves less than a part in roomDivisor of the limit free.
	// With no room the collector runs all the time, and Go then lets the heap pass its limit.
	roomDivisor = 6
	// recheckPause is the longest time between two collections while memory is short.
	recheckPause = 500 * time.Millisecond
	// shortageLogPause is the shortest time between two warnings.
	shortageLogPause = time.Minute
)

// shortage tells whether the process needs nearly all of its memory limit, whatever for. Only the
// collector's callback writes to it.
type shortage struct {
	log      *slog.Logger
	on       atomic.Bool
	loggedAt time.Time
	// recheck collects, since a node that admits less may allocate too little for that.
	recheck *time.Timer
}

// watchShortage returns a function that reports whether memory was short at the last collection.
func watchShortage(log *slog.Logger) (isShort func() bool) {
	s := newShortage(log, runtime.GC)
	afterCollections(func() { s.note(neededBytes(), debug.SetMemoryLimit(-1)) })
	return s.on.Load
}

func newShortage(log *slog.Logger, collect func()) *shortage {
	return &shortage{log: log, recheck: time.AfterFunc(math.MaxInt64, collect)}
}

// note takes the result of a collection.
func (s *shortage) note(needed, limit int64) {
	isShort := needed > limit-limit/roomDivisor
	if s.on.Store(isShort); !isShort {
		s.recheck.Stop()
		return
	}
	s.recheck.Reset(recheckPause)
	if time.Since(s.loggedAt) >= shortageLogPause {
		s.loggedAt = time.Now()
		s.log.Warn("memory is short, so callers that hold much of it get no more",
			"needed_bytes", needed, "limit_bytes", limit)
	}
}

// neededBytes returns the live heap, and all else that counts against Go's limit and is not free.
func neededBytes() int64 {
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/memory/classes/total:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples)
	needed := samples[0].Value.Uint64() + samples[1].Value.Uint64()
	for _, sample := range samples[2:] {
		needed -= sample.Value.Uint64()
	}
	return int64(needed)
}
