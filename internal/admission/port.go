package admission

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// port limits reads or writes at the client port, before they are routed to shards.
//
// A request is overtaken once a request that arrived about two latency targets later has
// been served. It is then stuck on an unavailable shard, a lock or its client, not on
// this node. So it counts only against Bounds.Max and does not keep other requests out.
//
// Requests are also overtaken under overload, because queues differ in length, but those
// are eventually served. While that is frequent, overtaken requests count against the
// limit as usual.
type port struct {
	// index is its place in the ledger.
	index   int
	limiter *RequestLimiter
	latest  atomic.Pointer[cohort]
	// served counts the requests served since latest began, servedLate the overtaken among them.
	served, servedLate atomic.Int64

	mu sync.Mutex
	// pending are the cohorts that were not overtaken, the oldest first.
	pending []*cohort
	// Before overloadedUntil, overtaken requests count against the limit.
	overloadedUntil time.Time
}

const (
	// A port is overloaded while more than 1 in lateRatio served requests had been
	// overtaken, and for overloadTargets latency targets afterwards.
	lateRatio       = 10
	overloadTargets = 4
)

// The ledger has a port for reads and one for writes, so that a flood of one kind does not block
// the other.
const (
	readPort = iota
	writePort
	ports
)

// portTargetDivisor sets a port's latency target: the request timeout divided by it.
const portTargetDivisor = 10

func newPort(index int, bytes Bounds, cfg *Config) *port {
	target := cfg.RequestTimeout / portTargetDivisor
	// Don't lower the limit on a stall: all requests may be for one shard, whose own
	// limiter refuses them.
	requests := RequestBounds.within(cfg.MemoryBytes)
	requests.Stalled, bytes.Stalled = requests.Default, bytes.Default
	return &port{index: index, limiter: &RequestLimiter{
		Requests: New(requests, target, cfg.Now), Bytes: New(bytes, target, cfg.Now),
	}}
}

// arrivals returns the current cohort, starting a new one when it is due.
func (p *port) arrivals() *cohort {
	latest, now := p.latest.Load(), p.limiter.Requests.now()
	if latest != nil && now.Sub(latest.began) < p.limiter.Requests.target/2 {
		return latest
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.latest.Load() == latest {
		p.pending = slices.DeleteFunc(p.pending, func(a *cohort) bool {
			return a != latest && a.requests.Load() == 0
		})
		p.noteOverload(now)
		next := &cohort{port: p, began: now}
		p.pending = append(p.pending, next)
		p.latest.Store(next)
	}
	return p.latest.Load()
}

// noteOverload updates whether the port counts as overloaded. p.mu is held.
func (p *port) noteOverload(now time.Time) {
	if p.servedLate.Swap(0)*lateRatio > p.served.Swap(0) {
		p.overloadedUntil = now.Add(overloadTargets * p.limiter.Requests.target)
	}
	overloaded := now.Before(p.overloadedUntil)
	p.limiter.Requests.overloaded.Store(overloaded)
	p.limiter.Bytes.overloaded.Store(overloaded)
}

// overtake marks the requests that arrived long before one that was served.
func (p *port) overtake(served *cohort) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.pending) > 0 && served.began.Sub(p.pending[0].began) >= 2*p.limiter.Requests.target {
		p.pending[0].requests.overtake(p.limiter.Requests)
		p.pending[0].bytes.overtake(p.limiter.Bytes)
		p.pending = p.pending[1:]
	}
}

// cohort has the requests that a port admitted within half a latency target.
type cohort struct {
	port            *port
	began           time.Time
	requests, bytes amount
	servedAny       atomic.Bool
}

func (a *cohort) noteServed() {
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
