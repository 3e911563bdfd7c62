package admission

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"
)

// BulkBounds bounds the number of keys in flight in bulk transactions.
var BulkBounds = Bounds{Min: 2048, Stalled: 2048, Default: 4096, Max: 128 << 10}

// Bulk limits the keys in flight in large cross-shard transactions. These hold locks and
// delay watch events while they run, so they queue here first, where they block nobody.
type Bulk struct {
	keys *Limiter

	mu sync.Mutex
	// waiting is sorted by earliest deadline. FIFO order would starve clients with short
	// deadlines.
	waiting []*bulkWaiter
	refused int64
}

type bulkWaiter struct {
	keys     int64
	deadline time.Time
	admitted chan struct{}
}

// NewBulk returns a Bulk that adapts its limit to a latency target.
func NewBulk(target time.Duration) *Bulk { return &Bulk{keys: New(BulkBounds, target, time.Now)} }

// Wait queues a transaction with the given number of keys. It returns nil unless the
// transaction is admitted within maxWait and within half the time left in ctx. Otherwise
// the caller must call end once, with served set if the transaction finished in time.
//
// A transaction stops counting after twice the target: it is probably waiting for locks
// or an unavailable shard, and must not block transactions on other shards. But the limit
// may also be too high, so it drops to its minimum, and only a few transactions start in
// its place.
func (b *Bulk) Wait(
	ctx context.Context, keys int64, maxWait time.Duration,
) (end func(served bool)) {
	deadline := time.Now().Add(waitBudget(ctx, maxWait))
	w := &bulkWaiter{keys: keys, deadline: deadline, admitted: make(chan struct{})}
	b.add(w)
	ctx, cancel := context.WithDeadline(ctx, w.deadline)
	defer cancel()
	select {
	case <-w.admitted:
	case <-ctx.Done():
		if b.refuse(w) {
			return nil
		}
	}
	overdue := time.AfterFunc(2*b.keys.target, func() {
		b.keys.limit.Store(BulkBounds.Min)
		b.keys.Charge(-keys)
		b.admit()
	})
	return func(served bool) {
		if !overdue.Stop() {
			b.keys.Charge(keys)
		}
		b.keys.Release(keys, served)
		b.admit()
	}
}

func (b *Bulk) add(w *bulkWaiter) {
	b.mu.Lock()
	at := sort.Search(len(b.waiting), func(i int) bool {
		return b.waiting[i].deadline.After(w.deadline)
	})
	b.waiting = slices.Insert(b.waiting, at, w)
	b.mu.Unlock()
	b.admit()
}

// admit admits the first waiters while there is room.
func (b *Bulk) admit() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) > 0 && b.keys.HasRoom(1) {
		b.keys.Charge(b.waiting[0].keys)
		close(b.waiting[0].admitted)
		b.waiting = b.waiting[1:]
	}
}

// refuse removes a waiter, unless it was just admitted. It reports whether it did.
func (b *Bulk) refuse(w *bulkWaiter) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.Index(b.waiting, w)
	if i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
		b.refused++
	}
	return i >= 0
}

// Stats returns the key limiter's statistics and the queue length. Refused counts
// transactions, not keys.
func (b *Bulk) Stats() (s Stats, waiting int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s = b.keys.Stats()
	s.Refused = b.refused
	return s, int64(len(b.waiting))
}
