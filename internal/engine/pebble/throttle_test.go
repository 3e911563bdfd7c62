package pebble

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/engine"
)

// TestThrottleFollowsTheLoad lets a compaction work, and measures how much longer it pauses.
func TestThrottleFollowsTheLoad(t *testing.T) {
	const memtableBytes = 16 << 20
	for name, c := range map[string]struct {
		// The load is that of a second.
		load load
		want time.Duration
	}{
		"light writes":    {load{commits: 100, l0Layers: 2}, pauseFactorMax},
		"a backlog":       {load{commits: 100, l0Layers: l0Unthrottled - 1}, pauseFactorStep},
		"a large backlog": {load{commits: 100, l0Layers: l0Strained}, 0},
		"hardly any":      {load{commits: 5}, 0},
		"heavy writes":    {load{commits: 100, bytes: memtableBytes / 2}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			begun, th := time.Now(), newThrottle(memtableBytes)
			th.measure.Store(new(func() load {
				ms := uint64(time.Since(begun).Milliseconds())
				return load{c.load.commits * ms / 1000, c.load.bytes * ms / 1000, c.load.l0Layers}
			}))
			work := func() (paused time.Duration) {
				begun := time.Now()
				for range 1000 {
					time.Sleep(time.Millisecond)
					th.wait()
				}
				return time.Since(begun) - time.Second
			}
			work()
			if paused := work().Round(time.Second); paused != c.want*time.Second {
				t.Errorf("%s: pauses %v in a second of work, want %d", name, paused, c.want)
			}
		})
	}
}

func TestOnlyCompactionsOfHistoryAreThrottled(t *testing.T) {
	byItself := func(e *Engine) error {
		return e.db.Compact(t.Context(), engine.Everything.Start, engine.Everything.End, false)
	}
	for name, c := range map[string]struct {
		space     byte
		compact   func(*Engine) error
		throttled bool
	}{
		"history":    {historySpace, byItself, true},
		"versions":   {versionSpace, byItself, false},
		"defragment": {historySpace, (*Engine).ReclaimAll, false},
	} {
		e := mustOpen(t, Options{FS: vfs.NewMem()})
		e.throttle.measure.Store(nil)
		e.throttle.factor = 1
		b := e.NewBatch()
		for i := range uint64(100_000) {
			key := append(fmt.Appendf([]byte{c.space}, "%x", rand.Uint64()), terminator...)
			noError(t, b.Set(binary.BigEndian.AppendUint64(key, i), nil))
		}
		noError(t, b.Commit())
		noError(t, e.Flush())
		if e.Metrics()["throttled_seconds_total"] > 0 {
			t.Errorf("%s: a flush was throttled", name)
		}
		noError(t, e.db.Set([]byte{c.space, '8'}, nil, pebble.NoSync)) // or it would only be moved
		noError(t, c.compact(e))
		if seconds := e.Metrics()["throttled_seconds_total"]; seconds > 0 != c.throttled {
			t.Errorf("%s: throttled for %v s", name, seconds)
		}
		noError(t, e.Close())
	}
}
