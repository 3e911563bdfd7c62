package admission

import (
	"context"
	"sync"
)

// Resource is something that callers keep for as long as they like.
type Resource string

// The resources. A kv.Share limits the first two.
const (
	Watches     Resource = "watches"
	Connections Resource = "connections"
	Streams     Resource = "streams"
)

// Pool divides a node's bound on a resource among accounts. Nothing can be taken back, so an
// account gets more only while it holds less than poolFactor times what is free: the first gets
// three quarters, the next three quarters of the rest. The bound itself is its owner's to enforce.
type Pool struct {
	resource Resource
	size     int64
	holders  holdings
	// whole is set by Part.
	whole *Pool
}

const poolFactor = 3

// NewPool returns a pool of the given size.
func NewPool(r Resource, size int) *Pool {
	return &Pool{resource: r, size: int64(size)}
}

// Part returns a smaller pool. What is taken from it is taken from p as well.
func (p *Pool) Part(size int) *Pool {
	return &Pool{resource: p.resource, size: int64(size), whole: p}
}

// Take takes one for an account, which may be nil, or returns kv.ErrTooManyRequests.
func (p *Pool) Take(a *Account) error {
	if a == nil {
		return nil
	}
	p.holders.Lock()
	defer p.holders.Unlock()
	switch held, limit := p.holders.of[a].amount, p.limit(a); {
	case limit > 0 && held >= limit:
		return a.refuse(string(p.resource), "is limited to %d %s", limit, p.resource)
	case a.all.several.Load() && held >= poolFactor*(p.size-p.holders.total):
		return a.refuse(string(p.resource), "has %d of this node's %d %s; the rest is for others",
			held, p.size, p.resource)
	}
	if p.whole != nil {
		if err := p.whole.Take(a); err != nil {
			return err
		}
	}
	p.holders.add(a, 1)
	return nil
}

func (p *Pool) limit(a *Account) int64 {
	switch p.resource {
	case Watches:
		return a.share.Load().Watches
	case Connections:
		return a.share.Load().Connections
	default:
		return 0
	}
}

// Return returns n that an account has taken.
func (p *Pool) Return(a *Account, n int) {
	for ; a != nil && p != nil; p = p.whole {
		p.holders.Lock()
		p.holders.add(a, -int64(n))
		p.holders.Unlock()
	}
}

// conn is a client's connection. It counts for the account of its last call.
type conn struct {
	pool *Pool

	mu      sync.Mutex
	account *Account
	closed  bool
}

type connKey struct{}

// WithConn returns a context for the calls of a connection, and a function to call at its end.
func (p *Pool) WithConn(ctx context.Context) (_ context.Context, closed func()) {
	c := &conn{pool: p}
	return context.WithValue(ctx, connKey{}, c), func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		p.Return(c.account, 1)
		c.account, c.closed = nil, true
	}
}

// ClaimConn counts the connection of a call for the account. After an error, which is
// kv.ErrTooManyRequests, the caller refuses the call and closes the connection.
func (a *Account) ClaimConn(ctx context.Context) error {
	if a == nil {
		return nil
	}
	c, ok := ctx.Value(connKey{}).(*conn)
	if !ok {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.account == a || c.closed {
		return nil
	}
	if err := c.pool.Take(a); err != nil {
		return err
	}
	c.pool.Return(c.account, 1)
	c.account = a
	return nil
}
