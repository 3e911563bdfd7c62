package admission

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// activity finds out whether several accounts, or several connections, call the cluster.
type activity struct {
	// always is set if they count as active in any case.
	always atomic.Bool
	// sharedUntil is the ledger's age up to which two count as active.
	sharedUntil atomic.Int64
	names       chan string

	mu sync.Mutex
	// account and conn were last reported.
	account, conn report
}

type report struct {
	name string
	at   time.Duration
}

const (
	// One that makes calls is reported every reportInterval, and is active for activeFor.
	reportInterval = 10 * time.Second
	activeFor      = time.Minute
	// connPrefix begins the name of a connection.
	connPrefix = "connection "
)

// Activity delivers the names of active accounts and connections, for NoteActive on the other
// nodes. It drops names while two are unread: these are enough.
func (l *Ledger) Activity() <-chan string { return l.activity.names }

// NoteActive notes that an account or a connection makes calls, at this node or another.
func (l *Ledger) NoteActive(name string) {
	s := &l.activity
	s.mu.Lock()
	defer s.mu.Unlock()
	last := &s.account
	if strings.HasPrefix(name, connPrefix) {
		last = &s.conn
	}
	if last.name != "" && last.name != name {
		s.sharedUntil.Store(max(s.sharedUntil.Load(), int64(last.at+activeFor)))
	}
	*last = report{name, l.age()}
}

// Competes reports whether the cluster has another active account or connection.
func (a *Account) Competes() bool {
	if a == nil {
		return false
	}
	s := &a.ledger.activity
	return s.always.Load() || int64(a.ledger.age()) < s.sharedUntil.Load()
}

// noteActive reports the account and its connection, which may be nil, if that is due.
func (a *Account) noteActive(c *Conn) {
	l := a.ledger
	if l.activity.always.Load() {
		return
	}
	now := l.age()
	if l.report(now, &a.reportAt, a.name); c != nil {
		l.report(now, &c.reportAt, c.name)
	}
}

func (l *Ledger) report(now time.Duration, at *atomic.Int64, name string) {
	if due := at.Load(); int64(now) < due || !at.CompareAndSwap(due, int64(now+reportInterval)) {
		return
	}
	l.NoteActive(name)
	select {
	case l.activity.names <- name:
	default:
	}
}
