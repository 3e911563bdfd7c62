package admission

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Port limits reads or writes at the client port, before they are routed to shards.
//
// A request is overtaken once a request that arrived about two latency targets later has
// been served. It is then stuck on an unavailable shard, a lock or its client, not on
// this node. So it counts only against Bounds.Max and does not keep other requests out.
//
// Requests are also overtaken under overload, because queues differ in length, but those
// are eventually served. While that is frequent, overtaken requests count against the
// limit as usual.
type Port struct {
	limiter *RequestLimiter
	latest  atomic.Pointer[Arrivals]
	// served counts the requests served since latest began, servedLate the overtaken among them.
	served, servedLate atomic.Int64

	mu sync.Mutex
	// pending are the Arrivals that were not overtaken, the oldest first.
	pending []*Arrivals
	// Before overloadedUntil, overtaken requests count against the limit.
	overloadedUntil time.Time
}

const (
	// A port is overloaded while more than 1 in lateRatio served requests had been
	// overtaken, and for overloadTargets latency targets afterwards.
	lateRatio       = 10
	overloadTargets = 4
)

// NewPort returns a Port with a latency target. now must be safe for concurrent use.
func NewPort(bytes Bounds, target time.Duration, now func() time.Time) *Port {
	// Don't lower the limit on a stall: all requests may be for one shard, whose own
	// limiter refuses them.
	requests := RequestBounds
	requests.Stalled, bytes.Stalled = requests.Default, bytes.Default
	return &Port{limiter: &RequestLimiter{
		Requests: New(requests, target, now), Bytes: New(bytes, target, now),
	}}
}

// Limiter returns the limiter that counts all requests of the port.
func (p *Port) Limiter() *RequestLimiter { return p.limiter }

// arrivals returns the current cohort, starting a new one when it is due.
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
		next.anonymous.cohort = next
		p.pending = append(p.pending, next)
		p.latest.Store(next)
	}
	return p.latest.Load()
}

// noteOverload updates whether the port counts as overloaded. p.mu is held.
func (p *Port) noteOverload(now time.Time) {
	if p.servedLate.Swap(0)*lateRatio > p.served.Swap(0) {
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

// Arrivals is a cohort: the requests that a Port admitted within half a latency target.
type Arrivals struct {
	port            *Port
	began           time.Time
	requests, bytes amount
	servedAny       atomic.Bool
	// anonymous is the ticket of all its requests without an account.
	anonymous Ticket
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

// amount is what a cohort has in flight in one Limiter. The overtaken flag lives in the
// same atomic word, so every update is ordered before or after setting it.
type amount struct{ atomic.Int64 }

const overtaken = 1 << 62

func (s *amount) add(n int64, l *Limiter) {
	if s.Add(n)&overtaken != 0 {
		l.overtaken.Add(n)
	}
}

func (s *amount) overtake(l *Limiter) { l.overtaken.Add(s.Or(overtaken)) }
