package pebble

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// Compactions work for workMin between two pauses. Longer work, or a wait for the disk, counts
	// as workMax.
	workMin = 2 * time.Millisecond
	workMax = 20 * time.Millisecond
	// A pause takes up to pauseFactorMax times the work before it. The factor falls by
	// pauseFactorStep with each layer of L0, and is 0 from l0Unthrottled layers on.
	pauseFactorMax  = 7
	pauseFactorStep = 2
	l0Unthrottled   = l0Strained - 1
	// Writes are heavy if they fill a memtable within heavyFill.
	heavyFill = 4 * time.Second
	// loadInterval is how often the load is measured while the history is compacted.
	loadInterval = 250 * time.Millisecond
	// Commits since an earlier measurement count as if they were of the last loadWindowMax.
	loadWindowMax = time.Second
)

// throttle slows down compactions of the history, which splits, merges and sweeps cause, so that
// requests get the processors (decision 40). Those of versions are not slowed down: each read would
// search more tables meanwhile.
type throttle struct {
	// measure returns the load. It is nil until the engine is open.
	measure atomic.Pointer[func() load]
	// lifted counts those who need compactions at full speed.
	lifted atomic.Int32
	// total is the duration of all pauses.
	total atomic.Int64
	// heavyBytes is how many bytes a second are heavy writes.
	heavyBytes float64

	mu sync.Mutex
	// ofHistory tells of each running compaction, by its ID, whether it mostly reads the history.
	ofHistory map[int]bool
	// resumeAt is the end of the last pause, or the beginning of the last compaction.
	resumeAt time.Time
	// last is the load at measuredAt, and factor follows from it.
	last       load
	measuredAt time.Time
	factor     int
}

// load is what the pauses depend on.
type load struct {
	// commits and their bytes are counted since the engine was opened.
	commits, bytes uint64
	l0Layers       int
}

func newThrottle(memtableBytes uint64) *throttle {
	return &throttle{
		heavyBytes: float64(memtableBytes) / heavyFill.Seconds(), ofHistory: map[int]bool{},
	}
}

// load takes Pebble's lock.
func (e *Engine) load() load {
	return load{
		commits: e.durable.begun.Load(), bytes: e.durable.committed.Load(),
		l0Layers: e.scheduler.lagging(e.db.Metrics().Levels[0].Sublevels),
	}
}

// listener returns the hooks that Pebble calls, with its lock held.
func (t *throttle) listener() pebble.EventListener {
	return pebble.EventListener{
		CompactionBegin: func(info pebble.CompactionInfo) {
			t.mu.Lock()
			defer t.mu.Unlock()
			t.ofHistory[info.JobID], t.resumeAt = isMostlyHistory(info.Input), time.Now()
		},
		CompactionEnd: func(info pebble.CompactionInfo) {
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.ofHistory, info.JobID)
		},
	}
}

// isMostlyHistory reports whether most bytes are in tables that begin behind the versions. These
// have the history and the lease index.
func isMostlyHistory(input []pebble.LevelInfo) bool {
	var history, all uint64
	for _, level := range input {
		for _, table := range level.Tables {
			if all += table.Size; bytes.Compare(table.Smallest.UserKey, []byte{historySpace}) >= 0 {
				history += table.Size
			}
		}
	}
	return history > all/2
}

// lift lets compactions run at full speed until end is called.
func (t *throttle) lift() (end func()) {
	t.lifted.Add(1)
	return func() { t.lifted.Add(-1) }
}

// paused returns the duration of all pauses.
func (t *throttle) paused() time.Duration { return time.Duration(t.total.Load()) }

// wait is called before each write of a compaction.
func (t *throttle) wait() {
	now := time.Now()
	until, measures := t.pause(now)
	if measure := t.measure.Load(); measures && measure != nil {
		t.note(now, (*measure)())
	}
	time.Sleep(until.Sub(now))
}

// pause returns the end of the pause, if there is one, and whether to measure the load. A file does
// not tell which compaction writes it. So all pause together, and only if all are of the history.
func (t *throttle) pause(now time.Time) (until time.Time, measures bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	worked := now.Sub(t.resumeAt)
	if worked < workMin {
		return t.resumeAt, false
	}
	t.resumeAt = now
	for _, ofHistory := range t.ofHistory {
		if !ofHistory {
			return now, false
		}
	}
	if t.lifted.Load() == 0 {
		pause := time.Duration(t.factor) * min(worked, workMax)
		t.total.Add(int64(pause))
		t.resumeAt = now.Add(pause)
	}
	return t.resumeAt, now.Sub(t.measuredAt) >= loadInterval
}

// note sets the factor by the load since the last call. With hardly any commits there are no
// pauses, nor with so many that compactions might not keep up. After a long time it is
// unknown when the commits came. They count as recent, which the next call corrects.
func (t *throttle) note(now time.Time, l load) {
	t.mu.Lock()
	defer t.mu.Unlock()
	seconds := now.Sub(t.measuredAt).Seconds()
	t.factor = min(pauseFactorMax, pauseFactorStep*max(l0Unthrottled-l.l0Layers, 0))
	if float64(l.commits-t.last.commits) < loadedCommits*min(seconds, loadWindowMax.Seconds()) ||
		float64(l.bytes-t.last.bytes) >= t.heavyBytes*seconds {
		t.factor = 0
	}
	t.last, t.measuredAt = l, now
}

// throttledFile is a file that a compaction writes.
type throttledFile struct {
	vfs.File
	throttle *throttle
}

// Write implements vfs.File.
func (f throttledFile) Write(p []byte) (int, error) {
	f.throttle.wait()
	return f.File.Write(p)
}
