package admission

import "sync"

// holdings says how much of something each account holds. Its user locks it.
type holdings struct {
	sync.Mutex
	of map[*Account]holding
	// total and weights are the sums over all holders.
	total, weights int64
}

type holding struct{ amount, weight int64 }

// add adds n, which may be negative.
func (h *holdings) add(a *Account, n int64) {
	held, known := h.of[a]
	if known {
		h.weights -= held.weight
	}
	h.total += n
	if held.amount += n; held.amount == 0 {
		delete(h.of, a)
		return
	}
	if h.of == nil {
		h.of = map[*Account]holding{}
	}
	held.weight = a.weight()
	h.of[a], h.weights = held, h.weights+held.weight
}

// hold notes that an account has n units more of a limiter.
func (l *Limiter) hold(a *Account, n int64) {
	if a != nil && n != 0 {
		l.holders.Lock()
		defer l.holders.Unlock()
		l.holders.add(a, n)
	}
}

// owes reports whether an account holds less than its part of the limit, by the weights of all
// holders. It is then admitted although others have filled the limiter, up to twice Bounds.Max.
func (l *Limiter) owes(a *Account) bool {
	if l.HasRoom(1) || !a.Competes() || l.inFlight.Load() >= 2*l.bounds.Max {
		return false
	}
	l.holders.Lock()
	defer l.holders.Unlock()
	held := l.holders.of[a]
	return held.amount == 0 || held.amount*l.holders.weights < l.limit.Load()*held.weight
}

// owesConn is owes for a connection with less than half of its part of the account's requests. It
// leaves room for owes.
func (l *Limiter) owesConn(a *Account, c *Conn) bool {
	return c != nil && !l.HasRoom(1) && a.Competes() && l.inFlight.Load() < l.bounds.Max*3/2 &&
		2*c.requests.Load()*a.conns.Load() < l.limit.Load()
}
