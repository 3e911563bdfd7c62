package process

import (
	"bytes"
	"log/slog"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestShortageIsRecheckedUntilItEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		var collections atomic.Int32
		s := newShortage(slog.New(slog.NewTextHandler(&log, nil)), func() { collections.Add(1) })
		for _, step := range []struct {
			needed      int64
			isShort     bool
			collections int32
		}{{500, false, 0}, {501, true, 1}, {700, true, 2}, {100, false, 2}} {
			s.note(step.needed, 600)
			<-time.After(2 * recheckPause)
			if s.on.Load() != step.isShort || collections.Load() != step.collections {
				t.Errorf("%+v: short is %v after %d", step, s.on.Load(), collections.Load())
			}
		}
		if strings.Count(log.String(), "memory is short") != 1 {
			t.Errorf("the log has %s", &log)
		}
	})
}

func TestOnlyLiveMemoryIsNeeded(t *testing.T) {
	const size = 64 << 20
	runtime.GC()
	before, kept := neededBytes(), make([]byte, size)
	runtime.GC()
	during := neededBytes()
	runtime.KeepAlive(kept)
	runtime.GC()
	if after := neededBytes(); during-before < size*3/4 || after-before > size/4 {
		t.Errorf("%d bytes are needed at first, %d with more, and then %d", before, during, after)
	}
}
