package admission

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// portWorld sends requests of one size to a port in virtual time.
type portWorld struct {
	port  *PortLimiter
	at    time.Time
	bytes int
	// ends has the releases of admitted requests by their time.
	ends map[time.Time][]func()
}

func newTestPort(now func() time.Time) *PortLimiter {
	l := NewLedger(Config{RequestTimeout: portTargetDivisor * target, Now: now})
	return &PortLimiter{ledger: l, port: newPort(writePort, WriteBytes, &l.cfg)}
}

func newPortWorld(bytes int) *portWorld {
	w := &portWorld{at: time.Unix(1, 0), bytes: bytes, ends: map[time.Time][]func(){}}
	w.port = newTestPort(func() time.Time { return w.at })
	return w
}

// send reports whether a request is admitted. It then ends after some milliseconds.
func (w *portWorld) send(takes time.Duration, served bool) bool {
	a := w.port.Admit(nil, nil, w.bytes)
	if a != nil {
		end := w.at.Add(takes)
		w.ends[end] = append(w.ends[end], func() { a.Release(w.bytes, served) })
	}
	return a != nil
}

// run calls each for every millisecond of length.
func (w *portWorld) run(length time.Duration, each func(ms int)) {
	for ms := range int(length.Milliseconds()) {
		w.at = w.at.Add(time.Millisecond)
		for _, end := range w.ends[w.at] {
			end()
		}
		delete(w.ends, w.at)
		each(ms)
	}
}

// Requests that time out in shards that are down don't keep out others, be these many or few.
func TestOvertakenRequestsLeaveRoom(t *testing.T) {
	for _, c := range []struct{ bytes, stuckEvery, othersEvery int }{
		{100, 1, 10}, {100, 2, 3000}, {16 << 10, 2, 10},
	} {
		w, refused := newPortWorld(c.bytes), 0
		w.run(30*time.Second, func(ms int) {
			if ms%c.stuckEvery == 0 {
				w.send(5*time.Second, false)
			}
			if ms%c.othersEvery == 0 && !w.send(5*time.Millisecond, true) {
				refused++
			}
		})
		if refused > 0 {
			t.Errorf("%+v: %d others were refused", c, refused)
		}
	}
}

// Overtaken requests still take memory.
func TestOvertakenRequestsAreBounded(t *testing.T) {
	w := newPortWorld(100)
	w.run(20*time.Second, func(int) {
		w.send(time.Millisecond, true)
		w.send(time.Hour, false)
	})
	if live, _ := w.port.Live(); live != RequestBounds.Max {
		t.Errorf("%d are in progress", live)
	}
}

// Requests that wait in a long queue count, also if others pass it. Once the overload has ended,
// those to a shard that is down leave room again.
func TestSlowRequestsCount(t *testing.T) {
	for _, othersPass := range []bool{false, true} {
		w, free := newPortWorld(100), time.Unix(1, 0)
		const each = 4 * time.Millisecond
		w.run(time.Minute, func(ms int) {
			if othersPass && ms%10 == 0 {
				w.send(time.Millisecond, true)
			}
			if next := max(free.Sub(w.at), 0) + each; w.send(next, true) {
				free = w.at.Add(next)
			}
		})
		if live, _ := w.port.Live(); live > RequestBounds.Min {
			t.Errorf("others pass: %t; %d are in progress", othersPass, live)
		}
		w.run(20*time.Second, func(ms int) {
			w.send(5*time.Second, false)
			if ms%10 == 0 && !w.send(time.Millisecond, true) && ms > 10_000 {
				t.Fatalf("a request is refused %d ms after the overload", ms)
			}
		})
	}
}

// An overload ends in time, also if no request is admitted meanwhile.
func TestOverloadEndsWhileAllAreRefused(t *testing.T) {
	w := newPortWorld(100)
	pass := func(length time.Duration) { w.run(length, func(int) {}) }
	for range RequestBounds.Default / 2 {
		w.send(time.Hour, false)
	}
	w.send(3*target, true) // overtaken and then served: a sign of overload
	pass(2 * target)
	w.send(time.Millisecond, true)
	pass(2 * target)
	for w.send(time.Hour, false) {
	}
	w.run((overloadTargets-1)*target, func(ms int) {
		if w.send(time.Millisecond, true) {
			t.Fatalf("a request is admitted %d ms into the overload", ms)
		}
	})
	pass(2 * target)
	if !w.send(time.Millisecond, true) {
		t.Error("a request is refused after the overload")
	}
}

// Nothing stays counted, however requests end while they are overtaken.
func TestPortCountsReturnToZero(t *testing.T) {
	var clock atomic.Int64
	p := newTestPort(func() time.Time {
		return time.Unix(1, clock.Add(int64(target/20)))
	})
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			var held [16]*Ticket
			for range 2000 {
				i := rand.IntN(len(held))
				if held[i] != nil {
					held[i].Charge(3)
					held[i].Release(10, true)
				}
				if held[i] = p.Admit(nil, nil, 2); !held[i].Reserve(5) {
					t.Error("a short request is refused")
				}
			}
			for _, a := range held {
				a.Release(7, false)
			}
		})
	}
	all.Wait()
	for _, l := range []*Limiter{p.port.limiter.Requests, p.port.limiter.Bytes} {
		if live, overtaken := l.inFlight.Load(), l.overtaken.Load(); live != 0 || overtaken != 0 {
			t.Errorf("%d are in progress, %d overtaken", live, overtaken)
		}
	}
}

// A port that serves nothing does not remember the requests that have ended.
func TestPortForgetsEndedArrivals(t *testing.T) {
	w := newPortWorld(100)
	w.run(time.Minute, func(int) { w.send(time.Millisecond, false) })
	if len(w.port.port.pending) > 2 {
		t.Errorf("it has %d", len(w.port.port.pending))
	}
}
