package pebble

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// slowSchedule takes a second to begin a compaction.
type slowSchedule struct{ pebble.DBForCompaction }

func (s slowSchedule) Schedule(h pebble.CompactionGrantHandle) bool {
	<-time.After(time.Second)
	return s.DBForCompaction.Schedule(h)
}

// Close cancels a compaction that the scheduler is about to begin.
func TestCloseWhileScheduling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEngine(testDir, Options{FS: vfs.NewMem()})
		noError(t, e.open())
		e.scheduler.db = slowSchedule{e.db}
		e.scheduler.start()
		go func() { _ = e.ReclaimAll() }()
		synctest.Wait()
		noError(t, e.Close())
	})
}
