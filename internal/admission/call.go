package admission

import "context"

// Call is a stream or another call that no port limits, with the memory of its messages. Its user
// serializes Reserve and Charge.
type Call struct {
	slot, messages *Hold
	// bytes is the size of the messages, and held the amount of their hold.
	bytes, held int64
}

// Up to shortMessageBytes of a call are not recorded: the number of calls bounds these.
const shortMessageBytes = 2 << 10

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
	if need := c.bytes + int64(bytes); need > max(c.held, shortMessageBytes) {
		if err := c.messages.Take(need - c.held); err != nil {
			return err
		}
		c.held = need
	}
	c.bytes += int64(bytes)
	return nil
}

// Charge adds bytes that are in memory already, or with a negative number gives them back. It may
// follow End.
func (c *Call) Charge(bytes int) {
	c.bytes += int64(bytes)
	need := c.bytes
	if need <= shortMessageBytes {
		need = 0
	}
	if need != c.held {
		c.held = need
		c.messages.Set(need)
	}
}

// End gives the slot back, but not the messages.
func (c *Call) End() { c.slot.Release() }
