package admission

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Port limits the requests of one kind at a port, where their shards are not known yet.
//
// A request is overtaken once one that arrived about two targets later has been served. It does
// not wait for the node then, but for a shard that is down, a lock or its client. So it counts only
// against Bounds.Max, and does not keep out the others.
//
// Under overload requests are overtaken too, since some queues are shorter than others. But these
// are served in the end. While that is common, overtaken requests count like all.
type Port struct {
	limiter *RequestLimiter
	latest  atomic.Pointer[Arrivals]
	// served counts the requests served since latest began, servedLate the overtaken among them.
	served, servedLate atomic.Int64

	mu sync.Mutex
	// pending are the Arrivals that were not overtaken, the oldest first.
	pending []*Arrivals
	// overloadedUntil is the time until which overtaken requests count like all.
	overloadedUntil time.Time
}

const (
	// A port is overloaded if over one in latePart of the requests that it serves were overtaken,
	// and for overloadTargets targets after that.
	latePart        = 10
	overloadTargets = 4
)

// NewPort makes a limiter that admits as much as is finished within about target. Any goroutine
// may call now, the clock.
func NewPort(bytes Bounds, target time.Duration, now func() time.Time) *Port {
	// If nothing is finished, all requests may be for one shard. Its own limiter refuses those.
	requests := RequestBounds
	requests.Stalled, bytes.Stalled = requests.Default, bytes.Default
	return &Port{limiter: &RequestLimiter{
		Requests: New(requests, target, now), Bytes: New(bytes, target, now),
	}}
}

// Limiter returns the limiter that counts all requests of the port.
func (p *Port) Limiter() *RequestLimiter { return p.limiter }

// Admit admits a request with so many bytes, or returns nil.
func (p *Port) Admit(bytes int) *Arrivals {
	if p.limiter.Requests.overloaded.Load() {
		p.arrivals() // an overload has to end also while all requests are refused
	}
	if !p.limiter.Admit(bytes) {
		return nil
	}
	a := p.arrivals()
	a.requests.add(1, p.limiter.Requests)
	a.addBytes(bytes)
	return a
}

// arrivals returns the Arrivals of the present.
func (p *Port) arrivals() *Arrivals {
	latest, now := p.latest.Load(), p.limiter.Requests.now()
	if latest != nil && now.Sub(latest.began) < p.limiter.Requests.target/2 {
		return latest
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.latest.Load() == latest {
		p.pending = slices.DeleteFunc(p.pending, func(a *Arrivals) bool {
			return a != latest && a.requests.Load() == 0
		})
		p.noteOverload(now)
		next := &Arrivals{port: p, began: now}
		p.pending = append(p.pending, next)
		p.latest.Store(next)
	}
	return p.latest.Load()
}

// noteOverload decides how overtaken requests count from now on. p.mu is held.
func (p *Port) noteOverload(now time.Time) {
	if p.servedLate.Swap(0)*latePart > p.served.Swap(0) {
		p.overloadedUntil = now.Add(overloadTargets * p.limiter.Requests.target)
	}
	overloaded := now.Before(p.overloadedUntil)
	p.limiter.Requests.overloaded.Store(overloaded)
	p.limiter.Bytes.overloaded.Store(overloaded)
}

// overtake marks the requests that arrived long before one that was served.
func (p *Port) overtake(served *Arrivals) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.pending) > 0 && served.began.Sub(p.pending[0].began) >= 2*p.limiter.Requests.target {
		p.pending[0].requests.overtake(p.limiter.Requests)
		p.pending[0].bytes.overtake(p.limiter.Bytes)
		p.pending = p.pending[1:]
	}
}

// Arrivals are the requests that a Port has admitted within half of its target. Each of them calls
// the methods, which are those of RequestLimiter.
type Arrivals struct {
	port            *Port
	began           time.Time
	requests, bytes share
	servedAny       atomic.Bool
}

// Reserve adds bytes to a request, or returns false.
func (a *Arrivals) Reserve(bytes int) bool {
	if !a.port.limiter.Reserve(bytes) {
		return false
	}
	a.addBytes(bytes)
	return true
}

// Charge adds bytes that are in memory already.
func (a *Arrivals) Charge(bytes int) {
	a.port.limiter.Charge(bytes)
	a.addBytes(bytes)
}

// Release ends a request.
func (a *Arrivals) Release(bytes int, served bool) {
	a.requests.add(-1, a.port.limiter.Requests)
	a.addBytes(-bytes)
	if served {
		a.noteServed()
	}
	a.port.limiter.Release(bytes, served)
}

func (a *Arrivals) noteServed() {
	a.port.served.Add(1)
	if a.requests.Load()&overtaken != 0 {
		a.port.servedLate.Add(1)
	}
	if !a.servedAny.Load() && !a.servedAny.Swap(true) {
		a.port.overtake(a)
	}
}

func (a *Arrivals) addBytes(bytes int) {
	if bytes != 0 {
		a.bytes.add(int64(bytes), a.port.limiter.Bytes)
	}
}

// share is what Arrivals have in progress in a Limiter. The bit overtaken is part of the number,
// so that each change counts either before it is set or after.
type share struct{ atomic.Int64 }

const overtaken = 1 << 62

func (s *share) add(n int64, l *Limiter) {
	if s.Add(n)&overtaken != 0 {
		l.overtaken.Add(n)
	}
}

func (s *share) overtake(l *Limiter) { l.overtaken.Add(s.Or(overtaken)) }
