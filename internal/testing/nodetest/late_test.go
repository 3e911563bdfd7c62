package nodetest

import (
	"sync/atomic"
	"testing"
	"time"
)

// lateness sums up how long the machine kept this process from running. The nodes had
// to wait as well, so a delay then says nothing about them.
type lateness struct{ total atomic.Int64 }

// lateTick is the interval of the checks, and the shortest delay that counts.
const lateTick = 2 * time.Millisecond

func watchLateness(t *testing.T) *lateness {
	var l lateness
	stop := make(chan struct{})
	t.Cleanup(func() { close(stop) })
	go func() {
		tick := time.NewTimer(lateTick)
		for begun := time.Now(); ; begun = time.Now() {
			tick.Reset(lateTick)
			select {
			case <-tick.C:
			case <-stop:
				return
			}
			if late := time.Since(begun) - lateTick; late > lateTick {
				l.total.Add(int64(late))
			}
		}
	}()
	return &l
}

// lateFactor is the factor by which such a delay can slow down a request: it passes
// through several processes, one after the other.
const lateFactor = 4

// since returns the time since begin, without the delays by the machine; before is the
// result of now at begin.
func (l *lateness) since(begin time.Time, before time.Duration) time.Duration {
	return time.Since(begin) - lateFactor*(l.now()-before)
}

func (l *lateness) now() time.Duration { return time.Duration(l.total.Load()) }
