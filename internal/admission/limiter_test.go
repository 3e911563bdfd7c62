package admission

import (
	"math"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const target = 500 * time.Millisecond

// world is a server in virtual time. It finishes capacity requests a second, in the
// order of their arrival, and responds to them in batches.
type world struct {
	l        *Limiter
	at       time.Time
	capacity float64
	batch    time.Duration
	queue    []time.Time // of arrivals
	credit   float64
	worst    time.Duration // of those done since reset
	done     int
	refused  int
}

func newWorld(capacity float64, batch time.Duration) *world {
	w := &world{at: time.Unix(1, 0), capacity: capacity, batch: batch}
	w.l = New(RequestBounds, target, func() time.Time { return w.at })
	return w
}

// run sends so many requests a second for a while.
func (w *world) run(perSecond float64, length time.Duration) {
	w.worst, w.done, w.refused = 0, 0, 0
	const step = time.Millisecond
	due, sinceBatch := 0.0, time.Duration(0)
	for range int(length / step) {
		w.at = w.at.Add(step)
		for due += perSecond * step.Seconds(); due >= 1; due-- {
			if w.l.Acquire(1) {
				w.queue = append(w.queue, w.at)
			} else {
				w.refused++
			}
		}
		if sinceBatch += step; sinceBatch < w.batch {
			continue
		}
		w.finish(sinceBatch)
		sinceBatch = 0
	}
}

func (w *world) finish(elapsed time.Duration) {
	w.credit += w.capacity * elapsed.Seconds()
	for w.credit >= 1 && len(w.queue) > 0 {
		w.worst = max(w.worst, w.at.Sub(w.queue[0]))
		w.queue = w.queue[1:]
		w.l.Release(1, true)
		w.done++
		w.credit--
	}
	if len(w.queue) == 0 {
		w.credit = 0
	}
}

// TestOverload: at ten times the capacity, admitted requests are in time and the server
// stays busy.
func TestOverload(t *testing.T) {
	capacities := []float64{1000, 5000, 20_000}
	if testing.Short() {
		capacities = capacities[:2]
	}
	for _, capacity := range capacities {
		for _, batch := range []time.Duration{time.Millisecond, 40 * time.Millisecond} {
			w := newWorld(capacity, batch)
			w.run(capacity/2, 2*time.Second)
			if w.refused > 0 {
				t.Errorf("%g/s: half of it, and %d are refused", capacity, w.refused)
			}
			w.run(10*capacity, 6*time.Second) // the limit adapts, and the first burst ends
			if most := 5 * time.Second; w.worst > most {
				t.Errorf("%g/s: takes %v at first, more than %v", capacity, w.worst, most)
			}
			w.run(10*capacity, 5*time.Second)
			least := time.Duration(float64(RequestBounds.Min) / capacity * float64(time.Second))
			if most := max(target, least) * 3 / 2; w.worst > most {
				t.Errorf("%g/s: takes %v, more than %v", capacity, w.worst, most)
			}
			b := RequestBounds
			right := min(max(capacity*target.Seconds(), float64(b.Min)), float64(b.Max))
			if limit := float64(w.l.Stats().Limit); limit < 0.7*right || limit > 1.3*right ||
				limit > float64(RequestBounds.Max) {
				t.Errorf("%g/s: the limit is %g, not about %g", capacity, limit, right)
			}
			if least := 0.95 * 5 * capacity; float64(w.done) < least {
				t.Errorf("%g/s: does %d, less than %g", capacity, w.done, least)
			}
			w.run(capacity/2, 4*time.Second)
			w.run(capacity/2, 2*time.Second)
			if w.refused > 0 || w.worst > 2*batch+time.Millisecond {
				t.Errorf("%g/s: afterwards %d are refused, and it takes %v",
					capacity, w.refused, w.worst)
			}
		}
	}
}

// TestBurst: a slow server takes as many requests at once as etcd does, again and again.
func TestBurst(t *testing.T) {
	w := newWorld(1500, time.Millisecond)
	for range 3 {
		if w.run(6400, time.Second); w.refused > 0 || len(w.queue) < 4900 {
			t.Fatalf("%d are refused, %d wait", w.refused, len(w.queue))
		}
		w.run(0, 4*time.Second)
	}
}

// TestLateRequestsLowerTheLimit: their clients give up before the limit is reached.
func TestLateRequestsLowerTheLimit(t *testing.T) {
	w := newWorld(500, time.Millisecond)
	for range 500 {
		if w.run(2000, 10*time.Millisecond); len(w.queue) > 3000 {
			w.l.Release(int64(len(w.queue)-3000), false)
			w.queue = w.queue[:3000]
		}
	}
	if limit := w.l.Stats().Limit; limit != RequestBounds.Min {
		t.Errorf("the limit is %d", limit)
	}
}

// TestStall: the limit falls while nothing is finished, and recovers soon after.
func TestStall(t *testing.T) {
	w := newWorld(10_000, time.Millisecond)
	w.run(8000, time.Second)
	w.capacity = 0
	w.run(8000, 900*time.Millisecond)
	if limit := w.l.Stats().Limit; limit < RequestBounds.Min {
		t.Errorf("the limit is %d after a moment without anything done", limit)
	}
	w.run(8000, 2*time.Second)
	if live := w.l.Stats().Live; live > RequestBounds.Default {
		t.Errorf("%d wait for a server that does nothing", live)
	}
	w.run(8000, time.Second)
	if limit := w.l.Stats().Limit; limit != RequestBounds.Stalled {
		t.Errorf("the limit is %d while nothing is done", limit)
	}
	w.capacity = 10_000
	w.run(8000, 2*time.Second)
	w.run(8000, time.Second)
	if w.refused > 0 {
		t.Errorf("%d are refused long after", w.refused)
	}
}

// TestFailuresShowNothing: requests that fail at once don't count as finished.
func TestFailuresShowNothing(t *testing.T) {
	at := time.Unix(1, 0)
	l := New(RequestBounds, target, func() time.Time { return at })
	for range RequestBounds.Default {
		l.Acquire(1)
	}
	for range 300_000 {
		at = at.Add(100 * time.Microsecond)
		l.Release(1, false)
		l.Acquire(1)
	}
	if limit := l.Stats().Limit; limit != RequestBounds.Stalled {
		t.Errorf("the limit is %d", limit)
	}
}

// TestClientsThatWait: RequestBounds.Min clients that each wait for their response are
// never refused, however slow the server is, nor after a short stall.
func TestClientsThatWait(t *testing.T) {
	w := newWorld(500, 40*time.Millisecond)
	w.l.limit.Store(RequestBounds.Min)
	for second := range 20 {
		for range 1000 {
			w.at = w.at.Add(time.Millisecond)
			for len(w.queue) < int(RequestBounds.Min) && w.refused == 0 {
				if w.queue = append(w.queue, w.at); !w.l.Acquire(1) {
					w.refused++
				}
			}
			if still := second == 10 && w.at.UnixMilli()%1000 < 900; still {
				continue
			}
			if w.at.UnixMilli()%40 == 0 {
				w.finish(40 * time.Millisecond)
			}
		}
	}
	if w.refused > 0 {
		t.Errorf("refused: %+v", w.l.Stats())
	}
}

// TestRequestLimiter: few large requests reach the limit of bytes, and many small ones
// that of requests. All are counted until they are released.
func TestRequestLimiter(t *testing.T) {
	r := NewRequestLimiter(WriteBytes, target, time.Now)
	large := int(WriteBytes.Default / 8)
	for range 8 {
		if !r.Admit(large) {
			t.Fatal("no room in an idle room")
		}
	}
	const long = kv.ShortRequestBytes + 1
	if r.Admit(long) {
		t.Error("more than the loads allow is let in")
	}
	if !r.Admit(long - 1) {
		t.Error("a short request is refused for the bytes of others")
	}
	r.Release(long-1, true)
	for i := range RequestBounds.Default - 8 {
		if !r.Admit(0) {
			t.Fatalf("%d calls are refused because of the load of 8", i)
		}
	}
	if r.Admit(0) || r.Requests.Stats().Refused != 1 || r.Bytes.Stats().Refused != 1 {
		t.Errorf("more calls are let in, or refusals not counted: %+v, %+v",
			r.Requests.Stats(), r.Bytes.Stats())
	}
	r.Charge(large)
	r.Release(2*large, true)
	for range RequestBounds.Default - 8 {
		r.Release(0, true)
	}
	if calls, bytes := r.Live(); calls != 7 || bytes != 7*int64(large) {
		t.Errorf("%d calls with %d bytes are left", calls, bytes)
	}
	if !r.Admit(0) || !r.Reserve(long) || r.Reserve(large) && r.Reserve(long) {
		t.Error("what became free is not let in, or too much is")
	}
	r.Charge(-large)
	if !r.Reserve(long) {
		t.Error("what is held no more is counted")
	}
}

func TestStepToward(t *testing.T) {
	for _, c := range []struct {
		from, to int64
		elapsed  time.Duration
		want     int64
	}{
		{100, 200, time.Second, 200},
		{100, 200, time.Hour, 200},
		{100, 200, time.Second / 4, 125},
		{200, 100, time.Second / 4, 175},
		{100, 101, time.Second / 4, 101}, // small steps are not lost
		{101, 100, time.Second / 4, 100},
		{100, 100, time.Second / 4, 100},
	} {
		if got := stepToward(c.from, c.to, c.elapsed, time.Second); got != c.want {
			t.Errorf("%d to %d in %v: %d, want %d", c.from, c.to, c.elapsed, got, c.want)
		}
	}
}

func BenchmarkAdmitRelease(b *testing.B) {
	l := NewRequestLimiter(WriteBytes, math.MaxInt64, time.Now)
	b.ReportAllocs()
	for b.Loop() {
		if l.Admit(200) {
			l.Release(200, true)
		}
	}
}
