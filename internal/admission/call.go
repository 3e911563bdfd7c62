package admission

import (
	"context"
	"sync"
)

// Call is a stream or another call that no port limits, with the memory of its messages. It is
// safe for concurrent use.
type Call struct {
	slot, messages *Hold

	mu sync.Mutex
	// bytes is the size of the messages, and held the amount of their hold.
	bytes, held int64
}

const (
	// Up to unrecordedBytes of a call are not recorded: the number of calls bounds these.
	unrecordedBytes = 2 << 10
	// Messages of up to tinyBytes, such as renewals, may overdraw: others must not end their
	// stream. A connection may do so while it has less than one part in overdraftDivisor.
	tinyBytes        = 512
	overdraftDivisor = 16
)

// Begin takes one of Streams or Calls, or returns kv.ErrTooManyRequests.
func (l *Ledger) Begin(ctx context.Context, r Resource) (*Call, error) {
	slot, err := l.Take(ctx, r, 1)
	if err != nil {
		return nil, err
	}
	return &Call{slot: slot, messages: l.Open(ctx, Messages)}, nil
}

// Reserve comes before a message is read. It returns kv.ErrTooManyRequests if there is no room.
func (c *Call) Reserve(bytes int) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if need := c.bytes + int64(bytes); need > max(c.held, unrecordedBytes) {
		h := c.messages
		if !h.Try(need-c.held) && (bytes > tinyBytes || !h.isModest() || !h.overdraw(need)) {
			return h.refuse()
		}
		c.held = need
	}
	c.bytes += int64(bytes)
	return nil
}

// isModest reports whether the hold's connection has little enough to overdraw.
func (h *Hold) isModest() bool {
	h.account.ledger.mu.Lock()
	defer h.account.ledger.mu.Unlock()
	return h.conn != nil && h.conn.held[h.book.resource] < h.book.size/overdraftDivisor
}

// Charge adds bytes that are in memory already, or with a negative number gives them back. It may
// follow End.
func (c *Call) Charge(bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.bytes += int64(bytes)
	need := c.bytes
	if need <= unrecordedBytes {
		need = 0
	}
	if need != c.held {
		c.held = need
		c.messages.Set(need)
	}
}

// End gives back the slot, and some bytes.
func (c *Call) End(bytes int) {
	c.slot.Release()
	c.Charge(-bytes)
}

// AwaitMessage waits until there is memory for a request, for as long as a list would. It returns
// kv.ErrTooManyRequests. It is for protocols whose clients wait while the request is not read.
func (l *Ledger) AwaitMessage(ctx context.Context, bytes int64) (*Hold, error) {
	return l.awaitInTime(ctx, Messages, bytes)
}

// overdraw sets the amount, unless the node has twice its bound, and the account its part.
func (h *Hold) overdraw(amount int64) bool {
	h.account.ledger.mu.Lock()
	defer h.account.ledger.mu.Unlock()
	fits := h.book.total < 2*h.book.size || h.book.fits(h.account, amount, h.book.factor)
	if fits {
		h.book.add(h, amount-h.amount)
	}
	return fits
}
