package admission

// Ticket is a request that a Port has admitted. It counts in its cohort and for its account.
type Ticket struct {
	cohort  *Arrivals
	account *Account
	conn    *Conn
}

// Admit admits a request of the given size, or returns nil. a and c may be nil.
func (p *Port) Admit(a *Account, c *Conn, bytes int) *Ticket {
	if a != nil {
		a.noteActive(c)
	}
	requests := p.limiter.Requests
	if requests.overloaded.Load() {
		p.arrivals() // lets the overload end even while all requests are refused
	}
	if requests.owes(a) || requests.owesConn(a, c) {
		requests.Charge(1)
	} else if !requests.Acquire(1) {
		a.NoteOverload()
		return nil
	}
	t := &p.arrivals().anonymous
	if a.Competes() {
		t = &Ticket{t.cohort, a, c}
	}
	t.addRequests(1)
	if !t.Reserve(bytes) {
		t.Release(0, false)
		return nil
	}
	return t
}

// Reserve adds bytes to the request, or returns false.
func (t *Ticket) Reserve(bytes int) bool {
	if limiter := t.cohort.port.limiter; bytes > 0 && limiter.Bytes.owes(t.account) {
		limiter.Charge(bytes)
	} else if !limiter.Reserve(bytes) {
		t.account.NoteOverload()
		return false
	}
	t.addBytes(bytes)
	return true
}

// Charge adds bytes that are in memory already.
func (t *Ticket) Charge(bytes int) {
	t.cohort.port.limiter.Charge(bytes)
	t.addBytes(bytes)
}

// Release ends the request.
func (t *Ticket) Release(bytes int, served bool) {
	t.addRequests(-1)
	t.addBytes(-bytes)
	if served {
		t.cohort.noteServed()
	}
	t.cohort.port.limiter.Release(bytes, served)
}

func (t *Ticket) addRequests(n int64) {
	limiter := t.cohort.port.limiter.Requests
	t.cohort.requests.add(n, limiter)
	if limiter.hold(t.account, n); t.conn != nil {
		t.conn.requests.Add(n)
	}
}

func (t *Ticket) addBytes(bytes int) {
	if limiter := t.cohort.port.limiter.Bytes; bytes != 0 {
		t.cohort.bytes.add(int64(bytes), limiter)
		limiter.hold(t.account, int64(bytes))
	}
}
