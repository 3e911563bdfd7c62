package sim

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"
)

// Time is virtual: nanoseconds since the run began.
type Time int64

// scheduler owns virtual time, the order of events, and the random numbers. Everything
// happens as an event in its queue; events of one moment run in the order in which they
// were scheduled.
type scheduler struct {
	now             Time
	rng             *rand.Rand
	trace           *Trace
	seq             uint64
	queue           []event
	steps, stepsMax int
	watchdog        watchdog
	// exact turns randomness off: each duration is its minimum, and events of chance do
	// not happen.
	exact bool
}

// stepsMax bounds the events of a run. Most runs have thirty thousand; those of five
// nodes with five replicas a shard have ten times as many.
const stepsMax = 1_000_000

type event struct {
	at  Time
	seq uint64
	do  func()
}

func newWorld(seed uint64, trace *Trace) *scheduler {
	return &scheduler{rng: rand.New(rand.NewPCG(seed, 0x5eed)), trace: trace, stepsMax: stepsMax}
}

// by calls do with another source of random numbers, so that its draws do not change
// those outside.
func (w *scheduler) by(rng *rand.Rand, do func()) {
	old := w.rng
	w.rng = rng
	do()
	w.rng = old
}

// at schedules an event; if t is in the past, it runs now.
func (w *scheduler) at(t Time, do func()) {
	w.seq++
	w.queue = append(w.queue, event{at: max(t, w.now), seq: w.seq, do: do})
	for i := len(w.queue) - 1; i > 0; {
		parent := (i - 1) / 2
		if !w.queue[i].before(w.queue[parent]) {
			return
		}
		w.queue[i], w.queue[parent] = w.queue[parent], w.queue[i]
		i = parent
	}
}

func (w *scheduler) after(d time.Duration, do func()) { w.at(w.now+Time(d), do) }

func (e event) before(o event) bool { return e.at < o.at || e.at == o.at && e.seq < o.seq }

// step runs the next event, and reports whether there was one.
func (w *scheduler) step() bool {
	if len(w.queue) == 0 {
		return false
	}
	if w.steps++; w.steps > w.stepsMax {
		panic(failure{fmt.Errorf("%d events are too many: somebody is in a loop", w.steps)})
	}
	next := w.queue[0]
	last := len(w.queue) - 1
	w.queue[0], w.queue[last] = w.queue[last], event{}
	w.queue = w.queue[:last]
	w.sink()
	w.now = next.at
	w.watchdog.event.Store(int64(w.steps))
	next.do()
	w.watchdog.event.Store(0)
	return true
}

// runDue runs the next event if it is due now, and reports whether it was.
func (w *scheduler) runDue() bool {
	return len(w.queue) > 0 && w.queue[0].at <= w.now && w.step()
}

// sink moves the first event of the heap down to its place.
func (w *scheduler) sink() {
	for i := 0; ; {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(w.queue); child++ {
			if w.queue[child].before(w.queue[least]) {
				least = child
			}
		}
		if least == i {
			return
		}
		w.queue[i], w.queue[least] = w.queue[least], w.queue[i]
		i = least
	}
}

// chance is true with probability p.
func (w *scheduler) chance(p float64) bool { return p > 0 && !w.exact && w.rng.Float64() < p }

// pick draws a number from [0, n).
func (w *scheduler) pick(n int) int {
	if w.exact {
		return 0
	}
	return w.rng.IntN(n)
}

// between draws a duration evenly from [low, high).
func (w *scheduler) between(low, high time.Duration) time.Duration {
	if high <= low || w.exact {
		return low
	}
	return low + time.Duration(w.rng.Int64N(int64(high-low)))
}

// around draws an exponentially distributed duration with a mean.
func (w *scheduler) around(mean time.Duration) time.Duration {
	if w.exact {
		return 0
	}
	return time.Duration(math.Min(w.rng.ExpFloat64(), 8) * float64(mean))
}
