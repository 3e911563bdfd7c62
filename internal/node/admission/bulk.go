package admission

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"
)

// BulkBounds are for the keys of bulk transactions.
var BulkBounds = Bounds{Min: 2048, Stalled: 2048, Default: 4096, Max: 128 << 10}

// Bulk limits the keys of large transactions over several shards. These hold locks, and delay
// the events of watches, for as long as they run. So they wait before they begin, where they
// hinder nobody.
type Bulk struct {
	keys *Limiter

	mu sync.Mutex
	// waiting is sorted by the end of their patience. In the order of arrival, clients with less
	// patience than the others would never be first.
	waiting []*bulkWaiter
	refused int64
}

type bulkWaiter struct {
	keys     int64
	until    time.Time
	admitted chan struct{}
}

// NewBulk makes a limiter that admits as many keys as are finished within about target.
func NewBulk(target time.Duration) *Bulk { return &Bulk{keys: New(BulkBounds, target, time.Now)} }

// Wait admits a transaction with so many keys in its turn. It returns nil if that does not come
// within patience, or half of the client's time. Otherwise the caller calls end once; served says
// that the transaction was finished in time.
//
// The keys count for at most twice the target. A transaction that takes longer waits for locks or
// for a shard that is down, and must not stop those of other shards. It may also be slow because
// the limit is too high. So the limit falls to its minimum, and only few begin in its place.
func (b *Bulk) Wait(
	ctx context.Context, keys int64, patience time.Duration,
) (end func(served bool)) {
	until := time.Now().Add(patienceOf(ctx, patience))
	w := &bulkWaiter{keys: keys, until: until, admitted: make(chan struct{})}
	b.add(w)
	ctx, cancel := context.WithDeadline(ctx, w.until)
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
	at := sort.Search(len(b.waiting), func(i int) bool { return b.waiting[i].until.After(w.until) })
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

// Stats returns the statistics of the keys, but with the transactions that were refused, and the
// number of those that wait.
func (b *Bulk) Stats() (s Stats, waiting int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s = b.keys.Stats()
	s.Refused = b.refused
	return s, int64(len(b.waiting))
}
