package admission

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Accounts has the accounts of a node's callers, and the queue in which they take turns.
type Accounts struct {
	timeout time.Duration
	began   time.Time
	queue   fairQueue
	metrics shareMetrics
	// several is set if there is more than one account, and always if they count as active.
	several, always atomic.Bool
	// sharedUntil is the age up to which two accounts count as active.
	sharedUntil atomic.Int64
	activity    chan string

	mu     sync.Mutex
	byName map[string]*Account
	// last is the account that was last reported active, at the age lastAt.
	last   string
	lastAt time.Duration
}

const (
	// An account that makes calls is reported every reportInterval, and is active for activeFor.
	reportInterval = 10 * time.Second
	activeFor      = time.Minute
)

// NewAccounts returns Accounts without any account.
func NewAccounts(requestTimeout time.Duration) *Accounts {
	return &Accounts{
		timeout: requestTimeout, began: time.Now(), metrics: newShareMetrics(),
		queue:    fairQueue{window: costWindow{size: windowDefault}},
		activity: make(chan string, 2),
	}
}

// Update sets the accounts, by name. Those that stay keep what they hold. With alwaysActive they
// take turns even while only one makes calls.
func (s *Accounts) Update(shares map[string]kv.Share, alwaysActive bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := make(map[string]*Account, len(shares))
	for name, share := range shares {
		a := s.byName[name]
		if a == nil {
			a = &Account{name: name, all: s}
			a.responses[List].Store(listBytesAtFirst)
		}
		a.share.Store(&share)
		next[name] = a
	}
	s.byName = next
	s.several.Store(len(next) > 1)
	s.always.Store(alwaysActive)
}

// Of returns the account of a caller, who is then active. It returns nil if there is none.
func (s *Accounts) Of(name string) *Account {
	s.mu.Lock()
	a := s.byName[name]
	s.mu.Unlock()
	if a != nil {
		a.noteActive()
	}
	return a
}

// Activity delivers the names of active accounts, for NoteActive on the other nodes. It drops
// names while two are unread: these are enough.
func (s *Accounts) Activity() <-chan string { return s.activity }

// NoteActive notes that an account makes calls, at this node or another.
func (s *Accounts) NoteActive(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last != "" && s.last != name {
		s.sharedUntil.Store(int64(s.lastAt + activeFor))
	}
	s.last, s.lastAt = name, s.age()
}

func (s *Accounts) age() time.Duration { return time.Since(s.began) }

// Account is what one user, or all users of a tenant, take of a node. It is safe for concurrent
// use. A nil Account stands for the node itself and for unknown callers: it has no limits, never
// waits for a turn, and has no part of a full limiter.
type Account struct {
	name  string
	all   *Accounts
	share atomic.Pointer[kv.Share]
	// reportAt is the age of all from which on its activity is reported again.
	reportAt        atomic.Int64
	requests, bytes bucket
	// responses has the average size of its last responses, by kind.
	responses [kinds]atomic.Int64
	// backlog is guarded by the queue's lock.
	backlog
}

type accountKey struct{}

// WithAccount returns a context for the calls of an account.
func WithAccount(ctx context.Context, a *Account) context.Context {
	if a == nil {
		return ctx
	}
	return context.WithValue(ctx, accountKey{}, a)
}

// AccountOf returns the account of a call, or nil.
func AccountOf(ctx context.Context) *Account {
	a, _ := ctx.Value(accountKey{}).(*Account)
	return a
}

// Competes reports whether the cluster has another active account.
func (a *Account) Competes() bool {
	return a != nil && (a.all.always.Load() || int64(a.all.age()) < a.all.sharedUntil.Load())
}

func (a *Account) weight() int64 { return max(a.share.Load().Weight, 1) }

func (a *Account) noteActive() {
	now, due := a.all.age(), a.reportAt.Load()
	if int64(now) < due || !a.all.several.Load() || a.all.always.Load() ||
		!a.reportAt.CompareAndSwap(due, int64(now+reportInterval)) {
		return
	}
	a.all.NoteActive(a.name)
	select {
	case a.all.activity <- a.name:
	default:
	}
}

// refuse counts a refusal for a limit, and returns its error. The text follows the account's name.
func (a *Account) refuse(limit, format string, args ...any) error {
	a.all.metrics.refused.WithLabelValues(limit).Inc()
	return kv.Because(kv.ErrTooManyRequests, "too many requests: %s "+format,
		append([]any{a.name}, args...)...)
}
