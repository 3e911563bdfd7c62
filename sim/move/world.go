package move

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/miruvor/miruvor/sim"
)

// Result is the outcome of a run.
type Result struct {
	// Story has the procedures, the faults and the log of package follow.
	Story []string
	// Reached counts procedures and states by name.
	Reached map[string]int
	Err     error
}

// world is one run.
type world struct {
	scheduler
	// ctx never ends: tasks are stopped instead.
	ctx      context.Context
	result   Result
	clusters []*cluster
	// primary is the last cluster that was founded, restored or promoted.
	primary *cluster
	load    *load
	// calm means that no fault begins. faults counts those that have not ended.
	calm   bool
	faults int
	// clocksDiffer gives each new process a wrong clock.
	clocksDiffer bool
	// writes are the requests that may change keys, even if their callers have given up.
	writes []*task
}

// tick is the time between two turns of the tasks.
const tick = 2 * time.Millisecond

// Run simulates one move. Raft draws its election timeouts from crypto/rand, which the caller
// seeds.
func Run(seed uint64) Result { return simulate(seed, (*world).operate) }

func simulate(seed uint64, operate func(*world)) Result {
	w := &world{ctx: context.Background(), result: Result{Reached: map[string]int{}}}
	w.rng = rand.New(rand.NewPCG(seed, 0x30fe))
	operator := w.spawn(nil, func() { operate(w) })
	err := sim.Guard(func() {
		for ; !operator.ended && w.err == nil; w.now += tick {
			for _, c := range w.clusters {
				c.advance()
			}
			w.runTasks()
		}
	})
	for _, t := range w.tasks {
		t.stop()
	}
	if err = cmp.Or(w.err, err); err != nil {
		w.result.Err = fmt.Errorf("seed %d, at %v: %w", seed, w.now, err)
	}
	return w.result
}

// failf ends the run.
func (w *world) failf(format string, args ...any) { w.clusters[0].Failf(format, args...) }

func (w *world) sayf(format string, args ...any) {
	line := fmt.Sprintf("%7.3f %s", w.now.Seconds(), fmt.Sprintf(format, args...))
	w.result.Story = append(w.result.Story, line)
}

func (w *world) reach(name string) {
	w.result.Reached[name]++
	w.sayf("== %s", name)
}

// Write adds a line of a log to the story, without its real time.
func (w *world) Write(line []byte) (int, error) {
	_, text, _ := strings.Cut(strings.TrimSpace(string(line)), "msg=")
	w.sayf("%s", text)
	return len(line), nil
}

const (
	// faultsFor is how long faults may keep a step from succeeding, and recoveryMax how long it may
	// take without them.
	faultsFor   = 6 * time.Second
	recoveryMax = 45 * time.Second
)

// eventually repeats a step until it succeeds.
func (w *world) eventually(what string, step func() error) {
	began, wasCalm, done := w.now, w.calm, false
	var err error
	w.spawn(nil, func() {
		for err = step(); err != nil; err = step() {
			w.sleep(100 * time.Millisecond)
		}
		done = true
	})
	isDone := func() bool { return done }
	if w.await(faultsFor, isDone) {
		return
	}
	w.calm = true
	if !w.await(recoveryMax, isDone) {
		w.failf("waited since %v for %s: %v", began, what, err)
	}
	w.calm = wasCalm
}
