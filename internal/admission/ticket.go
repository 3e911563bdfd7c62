package admission

import (
	"cmp"
	"sync/atomic"
)

// PortLimiter admits one API's reads or writes to a port of the ledger. The APIs share its limits,
// and have their own statistics.
type PortLimiter struct {
	ledger                   *Ledger
	port                     *port
	requests, bytes, refused atomic.Int64
}

// PortLimiters returns those of a new API.
func (l *Ledger) PortLimiters() (reads, writes *PortLimiter) {
	return &PortLimiter{ledger: l, port: l.ports[readPort]},
		&PortLimiter{ledger: l, port: l.ports[writePort]}
}

// Live returns the number of requests in flight through all APIs, and their bytes.
func (p *PortLimiter) Live() (requests, bytes int64) { return p.port.limiter.Live() }

// Stats implements Limited.
func (p *PortLimiter) Stats() (requests, bytes Stats) {
	requests, bytes = p.port.limiter.Stats()
	return Stats{Live: p.requests.Load(), Limit: requests.Limit, Refused: p.refused.Load()},
		Stats{Live: p.bytes.Load(), Limit: bytes.Limit}
}

// Ticket counts an admitted request in its cohort, and for its account. It never changes, so the
// requests of a connection share one.
type Ticket struct {
	api     *PortLimiter
	cohort  *cohort
	account *Account
	conn    *Conn
}

// Admit admits a request of the given size, or returns nil. a and c may be nil.
func (p *PortLimiter) Admit(a *Account, c *Conn, bytes int) *Ticket {
	if a != nil {
		a.noteActive(c)
	}
	t := p.ticket(cmp.Or(a, p.ledger.own), c) // even a refusal lets the port's overload end
	requests := p.port.limiter.Requests
	if requests.owes(a, &t.parts().requests) || requests.owesConn(a, c) {
		requests.Charge(1)
	} else if !requests.Acquire(1) {
		t.noteRefusal()
		return nil
	}
	t.addRequests(1)
	if !t.Reserve(bytes) {
		t.Release(0, false)
		return nil
	}
	return t
}

func (p *PortLimiter) ticket(a *Account, c *Conn) *Ticket {
	want := Ticket{p, p.port.arrivals(), a, c}
	if c == nil {
		return new(want)
	}
	t := c.tickets[p.port.index].Load()
	if t == nil || *t != want {
		t = new(want)
		c.tickets[p.port.index].Store(t)
	}
	return t
}

func (t *Ticket) parts() *parts { return &t.account.parts[t.api.port.index] }

func (t *Ticket) limiter() *RequestLimiter { return t.api.port.limiter }

func (t *Ticket) noteRefusal() {
	t.api.refused.Add(1)
	t.account.NoteOverload()
}

// Reserve adds bytes to the request, or returns false.
func (t *Ticket) Reserve(bytes int) bool {
	isCaller := t.account != t.api.ledger.own
	if l := t.limiter(); bytes > 0 && isCaller && l.Bytes.owes(t.account, &t.parts().bytes) {
		l.Charge(bytes)
	} else if !l.Reserve(bytes) {
		t.noteRefusal()
		return false
	}
	t.addBytes(bytes)
	return true
}

// Charge adds bytes that are in memory already.
func (t *Ticket) Charge(bytes int) {
	t.limiter().Charge(bytes)
	t.addBytes(bytes)
}

// Release ends the request.
func (t *Ticket) Release(bytes int, served bool) {
	t.addRequests(-1)
	t.addBytes(-bytes)
	if served {
		t.cohort.noteServed()
	}
	t.limiter().Release(bytes, served)
}

func (t *Ticket) addRequests(n int64) {
	t.api.requests.Add(n)
	t.cohort.requests.add(n, t.limiter().Requests)
	if t.parts().requests.add(n, t.account, t.limiter().Requests); t.conn != nil {
		t.conn.requests.Add(n)
	}
}

func (t *Ticket) addBytes(bytes int) {
	if n := int64(bytes); n != 0 {
		t.api.bytes.Add(n)
		t.cohort.bytes.add(n, t.limiter().Bytes)
		t.parts().bytes.add(n, t.account, t.limiter().Bytes)
	}
}
