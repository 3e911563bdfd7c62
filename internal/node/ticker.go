package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/timing"
	"github.com/miruvor/miruvor/internal/sched"
)

// quietTicks is for how long nothing must have been written to the log for a node to be quiet.
const quietTicks = 20

// ticker says when workers are ticked. A quiet node gets the ticks of one heartbeat together. That
// halves its wake-ups, and the heartbeats of all its shards share their messages.
type ticker struct {
	interval time.Duration
	// unwritten counts the ticks since the last write.
	unwritten atomic.Int64
	// stirred ends the wait of a quiet node in await, and choreStirred that in awaitChore.
	stirred, choreStirred chan struct{}
}

func newTicker(interval time.Duration) *ticker {
	return &ticker{
		interval: interval, stirred: make(chan struct{}, 1), choreStirred: make(chan struct{}, 1),
	}
}

// noteWrite may be called by any goroutine.
func (t *ticker) noteWrite() {
	if t.unwritten.Swap(0) < quietTicks {
		return
	}
	for _, stirred := range [...]chan struct{}{t.stirred, t.choreStirred} {
		select {
		case stirred <- struct{}{}:
		default:
		}
	}
}

// awaitChore is sched.AwaitBeat for the one chore that follows writes. A quiet node does it only
// once a second, and at its next write.
func (t *ticker) awaitChore(ctx context.Context, period time.Duration) bool {
	if t.unwritten.Load() >= quietTicks {
		period = time.Second
	}
	select {
	case <-sched.Beat(period):
	case <-t.choreStirred:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// await returns how many ticks are due, or 0 if ctx ends first. A stall adds none.
func (t *ticker) await(ctx context.Context) int {
	began, most := time.Now(), time.Duration(1)
	if t.unwritten.Load() >= quietTicks {
		most = timing.HeartbeatTicks
	}
	for beat := sched.Beat(most * t.interval); ; {
		select {
		case now := <-beat:
			ticks := min(max(now.Sub(began).Round(t.interval)/t.interval, 1), most)
			t.unwritten.Add(int64(ticks))
			return int(ticks)
		case <-t.stirred:
			beat = sched.Beat(t.interval)
		case <-ctx.Done():
			return 0
		}
	}
}
