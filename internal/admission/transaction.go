package admission

import (
	"context"
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// opMemory is what an operation takes beside its keys and values: decoded, planned and
	// answered. Its encoding may have as little as two bytes.
	opMemory = 1 << 10
	// A transaction of up to decodedOpsMax operations is decoded even if it has too many, so that
	// its error is the first one in its order.
	decodedOpsMax = 4096
)

// Outline is what an API can tell of a transaction without decoding it.
type Outline struct {
	// Ops counts the compares and operations of all branches, at any depth.
	Ops int
	// TooMany is set if they are known to break kv.Limits.OpsMax.
	TooMany bool
	// Bytes is the memory for copies of keys and values, beyond the one that a port counts.
	Bytes int
}

// AwaitTxn waits until there is memory to decode a transaction, and to run it. The caller releases
// the hold, which is nil for a short one, when the answer is sent. The errors are kv.ErrTooManyOps,
// kv.ErrTooLarge if the node can never have that memory, and kv.ErrTooManyRequests.
func (l *Ledger) AwaitTxn(ctx context.Context, o Outline) (*Hold, error) {
	ops := int64(o.Ops)
	need := ops*opMemory + int64(o.Bytes)
	if need <= shortMemory {
		return nil, nil
	}
	size := l.Size(Transactions)
	switch {
	case o.TooMany && ops > decodedOpsMax:
		return nil, fmt.Errorf("%w: a list of compares or operations is longer than max-txn-ops",
			kv.ErrTooManyOps)
	case ops > size/opMemory:
		return nil, fmt.Errorf("%w: it has %d compares and operations, this node has memory for %d",
			kv.ErrTooLarge, ops, size/opMemory)
	}
	return l.awaitInTime(ctx, Transactions, min(need, size))
}
