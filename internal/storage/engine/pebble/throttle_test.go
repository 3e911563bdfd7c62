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

	"github.com/miruvor/miruvor/internal/storage/engine"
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

// Requests that have just begun must not vanish in the average of a quiet hour.
func TestThrottleAfterAQuietSpell(t *testing.T) {
	th, now := newThrottle(16<<20), time.Now()
	for i, step := range []struct {
		after   time.Duration
		commits uint64
		want    int
	}{
		{0, 100, pauseFactorMax},
		{time.Hour, 5, 0},
		{time.Hour, 100, pauseFactorMax},
		{loadInterval, 0, 0},
	} {
		now = now.Add(step.after)
		th.note(now, load{commits: th.last.commits + step.commits})
		if th.factor != step.want {
			t.Errorf("step %d: the factor is %d, want %d", i, th.factor, step.want)
		}
	}
}

func TestOnlyCompactionsOfHistoryAreThrottled(t *testing.T) {
	byItself := func(e *Engine) error {
		return e.db.Compact(t.Context(), engine.Everything.Start, engine.Everything.End, false)
	}
	// reclaim compacts as the reclaimer does, while so many deleted bytes wait for it.
	reclaim := func(waiting int64) func(*Engine) error {
		return func(e *Engine) error {
			e.reclaimer.deletions.Add(engine.Everything, waiting)
			return e.compact(engine.Everything, false)
		}
	}
	for name, c := range map[string]struct {
		space     byte
		compact   func(*Engine) error
		throttled bool
	}{
		"history":                {historySpace, byItself, true},
		"versions":               {versionSpace, byItself, false},
		"defragment":             {historySpace, (*Engine).ReclaimAll, false},
		"reclaim":                {historySpace, reclaim(engine.ReclaimBytesMin - 1), true},
		"reclaim that is behind": {historySpace, reclaim(1 << 30), false},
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
		if e.throttle.lifted.Load() != 0 {
			t.Errorf("%s: the throttle stays lifted", name)
		}
		noError(t, e.Close())
	}
}
