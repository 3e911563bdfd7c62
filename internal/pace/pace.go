// Package pace decides how fast background work runs, so that requests keep their latency, and how
// large caches are.
//
// A node has one Pressure. Each kind of work has a Priority. Together they give the work its share
// of the time, and a Budget keeps it to that share.
package pace

import "time"

// Pressure is how much a node needs its CPU and disk for requests.
type Pressure uint8

const (
	// Idle leaves the node to background work. So does a full disk, which only that work can free.
	Idle Pressure = iota
	// Busy means that there are many requests.
	Busy
	// Strained means that the engine's compactions lag. Background work that writes would fill the
	// engine until it stalls the writes of clients.
	Strained
)

// Priority is the urgency of some background work.
type Priority uint8

const (
	// High is for work that requests or other nodes wait for, such as counting keys and installing
	// snapshots, and for work that has fallen behind the writes.
	High Priority = iota
	// Normal is for copying the history of a shard that splits.
	Normal
	// Low is for sweeps, the history of merged shards, and giving disk space back.
	Low
	// Priorities is their number.
	Priorities
)

// percents has the share of the time for each priority.
var percents = [Priorities][Strained + 1]time.Duration{
	High:   {Idle: 64, Busy: 64, Strained: 64},
	Normal: {Idle: 64, Busy: 20, Strained: 5},
	Low:    {Idle: 64, Busy: 5, Strained: 5},
}

// Cost returns how much of a Budget some work takes: its duration, and the pause that follows.
func (p Priority) Cost(work time.Duration, under Pressure) time.Duration {
	return work * 100 / percents[p][under]
}

// verifyRate is in bytes a second. A shorter read than verifyBytesMin costs as much as that.
const (
	verifyRate     = 5 << 20
	verifyBytesMin = 64 << 10
)

// routineRateMin reads a store of a MiB within 16 s. writtenPerRead gives writes their part.
const (
	routineRateMin = 64 << 10
	writtenPerRead = 8
)

// RoutineRate returns how many bytes a second are verified while nothing is in doubt: all that is
// stored once a day, and more while some are written each second.
func RoutineRate(stored, written int64) int64 {
	const day = int64(24 * time.Hour / time.Second)
	return min(max(stored/day, routineRateMin)+written/writtenPerRead, verifyRate)
}

// RoutineCost is VerifyCost at a RoutineRate.
func RoutineCost(bytes int, rate int64) time.Duration {
	const bytesMin = 256 << 10 // or many empty shards would keep an idle node busy
	return time.Duration(max(bytes, bytesMin)) * time.Second / time.Duration(rate)
}

// VerifyCost is Cost for reading data only to verify it. It has a fixed rate, even on an idle node.
func VerifyCost(bytes int, under Pressure) time.Duration {
	cost := time.Duration(max(bytes, verifyBytesMin)) * time.Second / verifyRate
	if under == Strained {
		return 2 * cost
	}
	return cost
}

// Burst is how much time an unused Budget saves up. It is one tick of a worker, so that work that
// is only looked at on ticks gets its whole share.
const Burst = 50 * time.Millisecond

// Budget is a token bucket of time: it gains a second each second, up to Burst. Work may run while
// it is not in debt, and pays afterwards. now is the time since any fixed moment. The zero value is
// ready to use, by one goroutine at a time.
type Budget struct {
	// paidAt is when all work so far is paid for.
	paidAt time.Duration
}

// Wait returns how long the next work has to wait, 0 if it may run.
func (b *Budget) Wait(now time.Duration) time.Duration { return max(b.paidAt-now, 0) }

// Spend pays for work that began at now.
func (b *Budget) Spend(now, cost time.Duration) { b.paidAt = max(b.paidAt, now-Burst) + cost }
