package sim

import (
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A worker spins if it works while no virtual time passes: in pass after pass, or in one that does
// not end. Either fails the run, with the worker's stack.
const (
	// passesMax bounds the consecutive passes at one instant that leave work. A pass may copy or
	// delete a single record, so each record of the engine allows passesPerRecord more.
	passesMax       = 2000
	passesPerRecord = 2
	// eventTimeMax bounds the CPU time of one event.
	eventTimeMax = 10 * time.Second
)

// passCounter counts the consecutive passes of a worker at one instant that leave work.
type passCounter struct {
	at     Time
	passes int
	// records is the number of the engine's records when passes reached passesMax.
	records int
}

// spins counts a pass, and reports whether there are too many.
func (p *passCounter) spins(now Time, more bool, countRecords func() int) bool {
	if !more || now != p.at {
		*p = passCounter{at: now}
	}
	if p.passes++; p.passes == passesMax {
		p.records = countRecords()
	}
	return p.passes > passesMax+passesPerRecord*p.records
}

func (t *thread) countRecords() (count int) {
	it, err := t.node.engine.NewIter(nil, nil)
	if err == nil {
		for ok := it.First(); ok; ok = it.Next() {
			count++
		}
		err = it.Close()
	}
	if err != nil {
		t.node.c.failf("count the records of %v: %v", t.node.id, err)
	}
	return count
}

// sampleStack repeats a pass until another goroutine has seen it within the core.
func sampleStack(pass func()) string {
	sampled := make(chan string)
	go func() {
		stack := ""
		for stack == "" {
			runtime.Gosched()
			stack = stackIn("/internal/core/")
		}
		sampled <- stack
	}()
	for {
		select {
		case stack := <-sampled:
			return stack
		default:
			pass()
		}
	}
}

// stackIn returns the stack of a goroutine that has a text in it, "" if there is none.
func stackIn(text string) string {
	all := make([]byte, 1<<20)
	for stack := range strings.SplitSeq(string(all[:runtime.Stack(all, true)]), "\n\n") {
		if strings.Contains(stack, text) {
			return stack
		}
	}
	return ""
}

// watchdog notices an event that does not end. It goes by CPU time, so a busy machine is no fault.
type watchdog struct {
	// event is the number of the running event, 0 between events.
	event atomic.Int64
}

// start calls fail, on another goroutine, once an event has taken longer than limit.
func (d *watchdog) start(limit time.Duration, fail func(error)) (stop func()) {
	var running sync.WaitGroup
	done := make(chan struct{})
	running.Go(func() {
		for last, began := int64(0), cpuTime(); ; {
			select {
			case <-done:
				return
			case <-time.After(limit / 10):
			}
			if event := d.event.Load(); event == 0 || event != last {
				last, began = event, cpuTime()
			} else if cpuTime()-began > limit {
				fail(fmt.Errorf("event %d does not end:\n%s", event, stackIn("(*scheduler).step")))
				return
			}
		}
	})
	return func() {
		close(done)
		running.Wait()
	}
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // it fails only for wrong arguments
	return time.Duration(usage.Utime.Nano())
}
