package admission

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/kv"
)

// Account is a caller: a tenant with all its users, another user, or a guest. A guest has no user,
// and is named by its certificate or its address. An Account is safe for concurrent use. A nil one
// stands for the node itself: it has no rates, takes no turns, and has no part of a full limiter.
type Account struct {
	name     string
	isTenant bool
	ledger   *Ledger
	share    atomic.Pointer[kv.Share]
	// reportAt is the ledger's age from which on its activity is reported again.
	reportAt        atomic.Int64
	requests, bytes bucket
	// parts has its requests in flight, by port.
	parts [ports]parts
	// responses has the average size of its last responses, by kind.
	responses [kinds]atomic.Int64
	// conns counts the connections that count for it.
	conns atomic.Int64
	// opened counts a guest's connections, also those that users have claimed. The ledger's lock
	// guards it.
	opened int
	// backlog is guarded by the queue's lock.
	backlog
}

const tenantPrefix = "tenant "

// TenantName returns the name of a tenant's account.
func TenantName(tenant string) string { return tenantPrefix + strconv.Quote(tenant) }

// UserName returns the name of the account of a user outside all tenants.
func UserName(user string) string { return "user " + strconv.Quote(user) }

func (l *Ledger) newAccount(name string) *Account {
	a := &Account{name: name, isTenant: strings.HasPrefix(name, tenantPrefix), ledger: l}
	a.responses[List].Store(listBytesAtFirst)
	a.share.Store(new(kv.Share))
	return a
}

// Update adds or changes the accounts of users and tenants in shares, by name, and removes those in
// gone. All others stay. With alwaysActive they take turns even while only one makes calls.
func (l *Ledger) Update(shares map[string]kv.Share, gone []string, alwaysActive bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range gone {
		delete(l.users, name)
	}
	for name, share := range shares {
		a := l.users[name]
		if a == nil {
			a = l.newAccount(name)
		}
		a.share.Store(&share)
		l.users[name] = a
	}
	l.activity.always.Store(alwaysActive)
	for _, r := range [...]Resource{Connections, Relays} { // guests need none of these
		if l.books[r].factor = rules[r].factor; len(l.users) == 1 {
			l.books[r].factor = 0
		}
	}
}

// Of returns the account of a user or tenant, who is then active. It returns nil if there is none.
func (l *Ledger) Of(name string) *Account {
	l.mu.Lock()
	a := l.users[name]
	l.mu.Unlock()
	if a != nil {
		a.noteActive(nil)
	}
	return a
}

// WithAccount returns a context for the calls of an account. With nil they remain a guest's.
func WithAccount(ctx context.Context, a *Account) context.Context {
	if a == nil {
		return ctx
	}
	e := kv.Enclose(ctx)
	e.Account = a
	return &e
}

// AccountOf returns the account of a call, or nil.
func AccountOf(ctx context.Context) *Account {
	a, _ := kv.EnvelopeOf(ctx).Account.(*Account)
	return a
}

func (a *Account) weight() int64 { return max(a.share.Load().Weight, 1) }

// inFlight returns the number of its reads and writes, and the bytes of the latter.
func (a *Account) inFlight() (requests, written int64) {
	reads, writes := &a.parts[readPort], &a.parts[writePort]
	return reads.requests.amount.Load() + writes.requests.amount.Load(), writes.bytes.amount.Load()
}

// refuse counts a refusal for a limit, and returns its error. The text follows the account's name.
func (a *Account) refuse(limit, format string, args ...any) error {
	a.ledger.NoteRefusal(limit, a.name)
	return kv.Because(kv.ErrTooManyRequests, "too many requests: %s "+format,
		append([]any{a.name}, args...)...)
}

// NoteOverload logs that a limiter has refused a call of the account. The limiter counts it.
func (a *Account) NoteOverload() {
	if a != nil {
		a.ledger.logRefusal(limitOverload, a.name)
	}
}
