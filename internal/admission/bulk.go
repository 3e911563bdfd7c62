package admission

import (
	"context"
	"sync/atomic"
	"time"
)

// BulkBounds are for the keys of bulk transactions.
var BulkBounds = Bounds{Min: 2048, Stalled: 2048, Default: 4096, Max: 128 << 10}

// Bulk limits the keys of large transactions over several shards. These hold locks, and delay
// the events of watches, for as long as they run. So they wait before they begin, where they
// hinder nobody.
type Bulk struct {
	keys             *Limiter
	waiting, refused atomic.Int64
}

// NewBulk makes a limiter that admits as many keys as are finished within about target.
func NewBulk(target time.Duration) *Bulk { return &Bulk{keys: New(BulkBounds, target, time.Now)} }

// Wait admits a transaction with so many keys in its turn, or returns nil if ctx ends first. The
// caller calls end once; served says that the transaction was finished in time.
//
// The keys count for at most twice the target. A transaction that takes longer waits for locks or
// for a shard that is down, and must not stop those of other shards.
func (b *Bulk) Wait(ctx context.Context, keys int64) (end func(served bool)) {
	b.waiting.Add(1)
	defer b.waiting.Add(-1)
	if !b.keys.acquireInTurn(ctx, keys) {
		b.refused.Add(1)
		return nil
	}
	overdue := time.AfterFunc(2*b.keys.target, func() { b.keys.Charge(-keys) })
	return func(served bool) {
		if !overdue.Stop() {
			b.keys.Charge(keys)
		}
		b.keys.Release(keys, served)
	}
}

// Stats returns the statistics of the keys, but with the transactions that were refused, and the
// number of those that wait.
func (b *Bulk) Stats() (s Stats, waiting int64) {
	s = b.keys.Stats()
	s.Refused = b.refused.Load()
	return s, b.waiting.Load()
}
