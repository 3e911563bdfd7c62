package admission

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Config has the settings of a Ledger. The zero Config is usable.
type Config struct {
	// RequestTimeout bounds the waits of requests; 0 is 5 s.
	RequestTimeout time.Duration
	// BurstBytes is the memory for a burst of writes, if above the default of WriteBytes.
	BurstBytes int64
	// MemoryBytes is the node's memory, 0 if that is unknown. A small node has lower ports.
	MemoryBytes int64
	Budget      Budget
	// Now must be safe for concurrent use; nil is the monotonic clock.
	Now func() time.Time
	// Log gets the refusals.
	Log *slog.Logger
	// Waited, unless nil, is called when a request has waited for the memory of its answer.
	Waited func(ctx context.Context, since time.Time)
}

// Ledger records what each caller holds of a node, and decides who gets more (decision 63). It is
// safe for concurrent use. Its methods find the caller in a context.
type Ledger struct {
	cfg      Config
	began    time.Time
	ports    [ports]*port
	queue    fairQueue
	activity activity
	metrics  shareMetrics
	// own is the account of the calls that have none.
	own *Account

	mu     sync.Mutex
	books  [resources]book
	budget budget
	// users has the accounts of users and tenants, guests those of connections without a user.
	users, guests map[string]*Account
	conns         map[ConnID]*Conn
	lastConn      ConnID
	// eventsGrace is for how much longer a shortage of Events ends no stream: see Unread.GaveBack.
	eventsGrace time.Duration
}

// NewLedger returns an empty ledger.
func NewLedger(cfg Config) *Ledger {
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, 5*time.Second)
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	if cfg.Now == nil {
		began := time.Now() // which reads two clocks, and time.Since only one
		cfg.Now = func() time.Time { return began.Add(time.Since(began)) }
	}
	l := &Ledger{
		cfg: cfg, began: cfg.Now(), conns: map[ConnID]*Conn{},
		users: map[string]*Account{}, guests: map[string]*Account{},
		queue: fairQueue{now: cfg.Now, window: costWindow{size: windowDefault}},
	}
	l.ports[readPort] = newPort(readPort, ReadBytes.within(cfg.MemoryBytes), &cfg)
	l.ports[writePort] = newPort(writePort, portWriteBytes(&cfg), &cfg)
	l.activity.names = make(chan string, 2)
	l.metrics.init()
	l.own = l.newAccount("this node")
	for r := range resources {
		l.books[r] = book{
			rule: rules[r], resource: r, budget: &l.budget,
			held: map[*Account]int64{}, lines: map[*Account]*line{},
		}
	}
	l.budget = budget{cfg.Budget, l.books[:memories], l.books[memories:], l.ports}
	return l
}

func (l *Ledger) age() time.Duration { return l.cfg.Now().Sub(l.began) }

// Size returns the node's bound for a resource.
func (l *Ledger) Size(r Resource) int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.books[r].size
}

// SetSize sets that bound, before the resource is used.
func (l *Ledger) SetSize(r Resource, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.books[r].size = size
}

// Hold is an amount of a resource that a caller has.
type Hold struct {
	book    *book
	account *Account
	// conn is nil for a hold that belongs to no connection.
	conn *Conn
	// amount is guarded by the ledger's lock.
	amount int64
}

// Open returns an empty hold of the caller.
func (l *Ledger) Open(ctx context.Context, r Resource) *Hold {
	h := &Hold{book: &l.books[r], account: cmp.Or(AccountOf(ctx), l.own)}
	if r != Leases { // which outlive their connection
		h.conn = ConnOf(ctx)
	}
	return h
}

// Take returns a hold of n, or kv.ErrTooManyRequests. It does not wait.
func (l *Ledger) Take(ctx context.Context, r Resource, n int64) (*Hold, error) {
	h := l.Open(ctx, r)
	if err := h.Take(n); err != nil {
		return nil, err
	}
	return h, nil
}

// Await is Take, but waits until ctx ends. A caller's connections take turns.
func (l *Ledger) Await(ctx context.Context, r Resource, n int64) (*Hold, error) {
	h := l.Open(ctx, r)
	if err := h.Await(ctx, h.conn, n); err != nil {
		return nil, err
	}
	return h, nil
}

// Try adds n if the caller may have it now, and reports whether it did.
func (h *Hold) Try(n int64) bool {
	h.account.ledger.mu.Lock()
	defer h.account.ledger.mu.Unlock()
	return h.book.try(h, n)
}

// Take is Try, but counts a refusal, and returns kv.ErrTooManyRequests.
func (h *Hold) Take(n int64) error {
	if h.Try(n) {
		return nil
	}
	return h.refuse()
}

// Await is Take, but waits until ctx ends. The caller's waiters take turns by their key.
func (h *Hold) Await(ctx context.Context, key any, n int64) error {
	l := h.account.ledger
	l.mu.Lock()
	if h.book.try(h, n) {
		l.mu.Unlock()
		return nil
	}
	w := h.book.enqueue(h, key, n)
	h.book.budget.serve() // others need no longer wait for what this caller holds
	l.mu.Unlock()
	defer h.account.noteWait(h.book.name, l.cfg.Now())
	select {
	case <-w.granted:
		return nil
	case <-ctx.Done():
	}
	l.mu.Lock()
	gaveUp := h.book.cancel(w)
	l.mu.Unlock()
	if gaveUp {
		return h.refuse()
	}
	return nil
}

// Set sets the amount, regardless of any bound. h may be nil.
func (h *Hold) Set(amount int64) {
	if h == nil {
		return
	}
	h.account.ledger.mu.Lock()
	defer h.account.ledger.mu.Unlock()
	h.book.add(h, amount-h.amount)
	h.book.grant()
}

// Release gives all back. It can be repeated, and h may be nil.
func (h *Hold) Release() { h.Set(0) }

// ReleaseAfter calls Release when ctx ends. h may be nil.
func (h *Hold) ReleaseAfter(ctx context.Context) {
	if h != nil {
		context.AfterFunc(ctx, h.Release)
	}
}

func (h *Hold) refuse() error {
	a, b := h.account, h.book
	a.ledger.mu.Lock()
	held, total, size, limit := b.held[a], b.total, b.size, b.limit(a)
	if free := b.budget.freeFor(b); free < b.free() {
		size = total + max(free, 0) // what other resources leave
	}
	a.ledger.mu.Unlock()
	if held >= limit {
		return limitError{a.refuse(b.name, "is limited to %d %s", limit, b.name)}
	}
	return a.refuse(b.name, "has %d of this node's %d %s, and others have %d",
		held, size, b.name, total-held)
}

// limitError refuses a caller that holds all that it may, however idle the node is.
type limitError struct{ error }

// Unwrap returns the refusal.
func (e limitError) Unwrap() error { return e.error }

// IsOverload reports whether a request was refused for load. It had no effect, and may succeed
// later even if its caller gives back nothing.
func IsOverload(err error) bool {
	_, isLimit := errors.AsType[limitError](err)
	return errors.Is(err, kv.ErrTooManyRequests) && !isLimit && !errors.Is(err, kv.ErrUncertain)
}

// Holders lists what each caller holds, in no order.
func (l *Ledger) Holders() []kv.Holder {
	l.mu.Lock()
	defer l.mu.Unlock()
	accounts := map[*Account]bool{}
	for r := range l.books {
		for a := range l.books[r].held {
			accounts[a] = true
		}
	}
	for _, a := range l.users { // whose connection may count for another
		if requests, _ := a.inFlight(); requests > 0 {
			accounts[a] = true
		}
	}
	var all []kv.Holder
	for a := range accounts {
		all = append(all, l.holder(a))
	}
	return all
}

func (l *Ledger) holder(a *Account) kv.Holder {
	held := func(r Resource) int64 { return l.books[r].held[a] }
	requests, written := a.inFlight()
	h := kv.Holder{
		Name: a.name, Requests: requests,
		RequestBytes: written + held(Messages) + held(Transactions),
		AnswerBytes:  held(Answers) + held(LongAnswers), EventBytes: held(Events),
		Connections: held(Connections) + held(guestConnections),
		Streams:     held(Streams) + held(Calls),
		Watches:     held(Watches), Leases: held(Leases), PasswordChecks: held(PasswordChecks),
		Jobs: held(Jobs), Files: held(Files),
	}
	for r := range l.books {
		if waiting := l.books[r].lines[a]; waiting != nil {
			h.Waiting += int64(waiting.len)
		}
	}
	return h
}
