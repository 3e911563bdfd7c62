package pebble

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/miruvor/miruvor/internal/storage/engine"
)

// scheduleInterval is how often the scheduler looks at a compaction that is postponed.
const scheduleInterval = 100 * time.Millisecond

// scheduler begins the compactions that Pebble has picked, unless they are postponed. It implements
// pebble.CompactionScheduler, and is the pebble.CompactionGrantHandle of each.
//
// Pebble calls it with locks held, so these calls only wake its goroutine.
type scheduler struct {
	background *engine.Background
	db         pebble.DBForCompaction
	// measure is called only while on is set.
	measure func() backlog
	// on is set once compactions may begin. Pebble would wait in Open for those that begin there.
	on      atomic.Bool
	running atomic.Int32
	woken   chan struct{}
	postponer
}

func newScheduler(measure func() backlog) *scheduler {
	return &scheduler{
		background: engine.NewBackground(), measure: measure, woken: make(chan struct{}, 1),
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

// hurry postpones nothing until end is called.
func (s *scheduler) hurry() (end func()) {
	s.hurried.Add(1)
	s.wake()
	return func() { s.hurried.Add(-1) }
}

func (s *scheduler) run() {
	for {
		var again <-chan time.Time
		if postponed := s.schedule(); postponed {
			again = time.After(scheduleInterval)
		}
		select {
		case <-s.woken:
		case <-again:
		case <-s.background.Ctx.Done():
			return
		}
	}
}

// schedule begins as many compactions as Pebble allows, and reports whether they are postponed.
func (s *scheduler) schedule() (postponed bool) {
	for s.on.Load() && s.background.Ctx.Err() == nil {
		running := int(s.running.Load())
		if running >= s.db.GetAllowedWithoutPermission() {
			break
		}
		if waits, _ := s.db.GetWaitingCompaction(); !waits {
			if running == 0 {
				s.reset()
			}
			break
		}
		if s.postpones(time.Now(), s.measure()) {
			return true
		}
		if s.db.Schedule(s) {
			s.running.Add(1) // Done may come first, but only this goroutine reads the count
		}
	}
	return false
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
