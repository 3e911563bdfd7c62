package admission

import "sync/atomic"

// part is what an account has in flight in one limiter of a port. Each request changes it, so it
// needs no lock.
type part struct {
	amount atomic.Int64
	// weight is what it adds to Limiter.weights: that of the account, while amount is not 0.
	weight atomic.Int64
}

// parts are those of an account at one port.
type parts struct{ requests, bytes part }

// add adds n, which may be negative.
func (p *part) add(n int64, a *Account, l *Limiter) {
	var weight int64
	if p.amount.Add(n) != 0 {
		weight = a.weight()
	}
	if p.weight.Load() != weight {
		l.weights.Add(weight - p.weight.Swap(weight))
	}
}

// owes reports whether an account holds less than its part of the limit, by the weights of all
// holders. It is then admitted although others have filled the limiter, up to twice Bounds.Max.
func (l *Limiter) owes(a *Account, held *part) bool {
	return !l.HasRoom(1) && a.Competes() && l.inFlight.Load() < 2*l.bounds.Max &&
		held.amount.Load()*l.weights.Load() < l.limit.Load()*a.weight()
}

// owesConn is owes for a connection with less than half of its part of the account's requests. It
// leaves room for owes.
func (l *Limiter) owesConn(a *Account, c *Conn) bool {
	return c != nil && !l.HasRoom(1) && a.Competes() && l.inFlight.Load() < l.bounds.Max*3/2 &&
		2*c.requests.Load()*a.conns.Load() < l.limit.Load()
}
