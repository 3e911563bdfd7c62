package pebble

import (
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// scheduler begins the compactions that Pebble has picked. It implements
// pebble.CompactionScheduler, and is the pebble.CompactionGrantHandle of each. Unlike Pebble's own,
// it can be started after Open, stopped before Close, and stopped after an Open that failed.
//
// Pebble calls it with locks held, so these calls only wake its goroutine.
type scheduler struct {
	background *engine.Background
	db         pebble.DBForCompaction
	// on is set once compactions may begin. Pebble would wait in Open for those that begin there.
	on      atomic.Bool
	running atomic.Int32
	woken   chan struct{}
	// onChange is called without Pebble's locks, at the start and after flushes and compactions.
	onChange func()
}

func newScheduler(onChange func()) *scheduler {
	return &scheduler{
		background: engine.NewBackground(), woken: make(chan struct{}, 1), onChange: onChange,
	}
}

// start lets compactions begin.
func (s *scheduler) start() {
	s.on.Store(true)
	s.wake()
}

func (s *scheduler) wake() {
	select {
	case s.woken <- struct{}{}:
	default:
	}
}

func (s *scheduler) run() {
	for {
		if s.on.Load() {
			s.onChange()
		}
		s.schedule()
		select {
		case <-s.woken:
		case <-s.background.Ctx.Done():
			return
		}
	}
}

// schedule begins as many compactions as Pebble allows.
func (s *scheduler) schedule() {
	for s.on.Load() && s.background.Ctx.Err() == nil &&
		int(s.running.Load()) < s.db.GetAllowedWithoutPermission() {
		if waits, _ := s.db.GetWaitingCompaction(); !waits {
			return
		}
		if s.db.Schedule(s) {
			s.running.Add(1) // Done may come first, but only this goroutine reads the count
		}
	}
}

// Register implements pebble.CompactionScheduler.
func (s *scheduler) Register(_ int, db pebble.DBForCompaction) {
	s.db = db
	s.background.Go(s.run)
}

// Unregister implements pebble.CompactionScheduler.
func (s *scheduler) Unregister() { s.background.Close() }

// TrySchedule implements pebble.CompactionScheduler. Pebble keeps the compaction for Schedule.
func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.wake()
	return false, nil
}

// UpdateGetAllowedWithoutPermission implements pebble.CompactionScheduler. A flush has ended.
func (s *scheduler) UpdateGetAllowedWithoutPermission() { s.wake() }

// Done implements pebble.CompactionGrantHandle.
func (s *scheduler) Done() {
	s.running.Add(-1)
	s.wake()
}

// Started implements pebble.CompactionGrantHandle.
func (*scheduler) Started() {}

// MeasureCPU implements pebble.CompactionGrantHandle.
func (*scheduler) MeasureCPU(pebble.CompactionGoroutineKind) {}

// CumulativeStats implements pebble.CompactionGrantHandle.
func (*scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
