package worker

import (
	"time"

	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/pace"
)

// background runs the work of a worker's replicas that no request waits for: counting keys,
// copying history for splits and merges, and sweeping compacted versions. Each priority has a
// budget, which the replicas share round-robin. A worker has no clock, so it estimates how long
// work takes.
type background struct {
	budgets [pace.Priorities]pace.Budget
	// last is the index of the active replica that last used each budget.
	last [pace.Priorities]int
	// lowPaused is set from when the budget of pace.Low runs out until the next tick. Only a tick
	// activates the replicas without requests, and the others would leave them no budget.
	lowPaused bool
	// ticks rotates the replica that gets that budget first. It may keep it for the whole tick.
	ticks   uint16
	windows sweepWindows
	// copiedUntil is when the last copy of history ends, by the estimate. The next one waits for
	// that, so that other events come between them in virtual time too.
	copiedUntil wire.Instant

	pressure pace.Pressure
	// inputs counts requests, messages and saves since the last tick.
	inputs             int
	strained, diskFull bool
	// written counts the versions that were applied since the last tick or copy of history.
	written int64
}

const (
	// busyInputs between two ticks make a worker busy.
	busyInputs = 20
	// backgroundSlice is the time for each priority in a pass: about one part of a sweep or a
	// count, or copyPartsUsual parts of history.
	backgroundSlice = time.Millisecond
	copyPartsUsual  = 4
	// A shard must not grow faster than it is split. So a part, of 100 entries, is copied for each
	// writesPerPart versions, up to copyPartsMax at a time.
	writesPerPart = 25
	copyPartsMax  = 40
)

// tick updates the pressure, and resumes the work of low priority.
func (b *background) tick() {
	switch {
	case b.diskFull:
		b.pressure = pace.Idle
	case b.strained:
		b.pressure = pace.Strained
	case b.inputs >= busyInputs:
		b.pressure = pace.Busy
	default:
		b.pressure = pace.Idle
	}
	b.inputs, b.written, b.lowPaused = 0, 0, false
	b.ticks++
	b.last[pace.Low] = int(b.ticks)
}

// work runs one time slice of each priority that has budget left. It reports whether any did work.
func (b *background) work(now wire.Instant, s *schedule, out *replica.Output) (worked bool) {
	for priority := range pace.Priorities {
		budget, last := &b.budgets[priority], &b.last[priority]
		if budget.Wait(time.Duration(now)) > 0 || priority == pace.Low && b.lowPaused {
			continue
		}
		var spent time.Duration
		for i := 0; i < len(s.active) && spent < backgroundSlice; i++ {
			*last = (*last + 1) % len(s.active)
			r := s.active[*last]
			took := b.copyHistory(now, r, priority, out) + b.sweep(r, priority) +
				countKeys(r, priority)
			if took > 0 {
				s.activate(r)
				spent, worked = spent+took, true
			}
		}
		budget.Spend(time.Duration(now), priority.Cost(spent, b.pressure))
	}
	b.lowPaused = b.lowPaused || b.budgets[pace.Low].Wait(time.Duration(now)) > 0
	return worked
}

// copyHistory, sweep and countKeys work if they have the priority, and return for how long.
func (b *background) copyHistory(
	now wire.Instant, r *replica.Replica, priority pace.Priority, out *replica.Output,
) time.Duration {
	if now < b.copiedUntil {
		return 0
	}
	own, parts := pace.Normal, int64(copyPartsUsual)
	if r.MovesHistory() {
		own = pace.Low
	} else if due := b.written / writesPerPart; due > parts && b.pressure != pace.Strained {
		own, parts = pace.High, min(due, copyPartsMax)
	}
	var took time.Duration
	for ; priority == own && parts > 0 && r.CopyHistory(out); parts-- {
		took += backgroundSlice / copyPartsUsual
		b.copiedUntil, b.written = now+wire.Instant(took), 0
	}
	return took
}

func (b *background) sweep(r *replica.Replica, priority pace.Priority) time.Duration {
	c, own := r.Compaction(), pace.Low
	if c.IsUrgent() {
		own = pace.High
	}
	if priority != own {
		return 0
	}
	swept := c.Sweep(b.windows.room(r.Shard()))
	b.windows.note(r.Shard(), c.WindowBytes())
	if !swept {
		return 0
	}
	return lastEffort(r)
}

func countKeys(r *replica.Replica, priority pace.Priority) time.Duration {
	if priority != pace.High || !r.CountKeys() {
		return 0
	}
	return lastEffort(r)
}

// lastEffort estimates how long a replica's last sweep or count took.
func lastEffort(r *replica.Replica) time.Duration {
	return backgroundSlice * time.Duration(r.Effort()) / replica.EffortMax
}
