package etcdapi

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// longRanges limits the memory for multi-page responses. etcd's API sends a range as one
// message, however long it is, and a hundred clients that list all keys at once would
// exhaust memory. So each request reserves its memory before it reads the second page,
// and holds none while it waits. The memory is released once the response is sent.
type longRanges struct {
	// bytesMax bounds all of them together; 0 is no bound.
	bytesMax int64

	mu      sync.Mutex
	bytes   int64
	waiting []*longRange
	// held divides bytes by account.
	held map[*admission.Account]int64
}

// longRange is a response that has memory, or waits for it.
type longRange struct {
	bytes   int64
	account *admission.Account
	// admitted is closed once the memory is reserved.
	admitted chan struct{}
}

func newLongRange(ctx context.Context, size responseSize) *longRange {
	return &longRange{bytes: size.memory(), account: admission.AccountOf(ctx)}
}

// responseSize is the size of a response: its number of keys, and the bytes of its
// message.
type responseSize struct{ keys, bytes int64 }

const (
	// keyValueBytes is the size of a kv.KeyValue, without the bytes that it refers to.
	keyValueBytes = 96
	// longRangeWaitMax limits the wait for memory. Other responses free theirs only as
	// fast as their clients read.
	longRangeWaitMax = 30 * time.Second
)

func (s *responseSize) add(pairs []kv.KeyValue) {
	s.keys += int64(len(pairs))
	s.bytes += int64(keyValuesSize(pairs))
}

// memory estimates the peak memory of a response: during encoding, keys and values exist twice.
func (s responseSize) memory() int64 {
	return 2*s.bytes + s.keys*(keyValueBytes+pairBytesMax)
}

// fits reports whether a response can be sent at all.
func (l *longRanges) fits(s responseSize) bool {
	return s.bytes <= responseBytesMax && (l.bytesMax == 0 || s.memory() <= l.bytesMax)
}

// tryReserve reserves memory for a response until ctx ends. It returns nil unless there is enough
// and no other response waits.
func (l *longRanges) tryReserve(ctx context.Context, size responseSize) *longRange {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := newLongRange(ctx, size)
	if !l.fits(size) || l.blocks(w) {
		return nil
	}
	l.add(w.account, w.bytes)
	context.AfterFunc(ctx, func() { l.shrink(w, responseSize{}) })
	return w
}

// mustWait reports whether reserve would wait now.
func (l *longRanges) mustWait(ctx context.Context, size responseSize) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.blocks(newLongRange(ctx, size))
}

func (l *longRanges) blocks(w *longRange) bool { return len(l.waiting) > 0 || !l.hasRoom(w) }

// reserve waits until there is memory for a response that fits. It returns the error of
// ctx, or kv.ErrTooManyRequests.
func (l *longRanges) reserve(ctx context.Context, size responseSize) (*longRange, error) {
	defer meter.From(ctx).AddWait(time.Now())
	w := newLongRange(ctx, size)
	w.admitted = make(chan struct{})
	l.mu.Lock()
	l.waiting = append(l.waiting, w)
	l.admit()
	l.mu.Unlock()
	expiry := time.NewTimer(longRangeWaitMax)
	defer expiry.Stop()
	var err error
	select {
	case <-w.admitted:
	case <-ctx.Done():
		err = ctx.Err()
	case <-expiry.C:
		err = kv.Because(kv.ErrTooManyRequests, "the answers to other long ranges take all the "+
			"memory that there is for them; ask in parts, with a limit")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.waiting, w); i >= 0 {
		l.waiting = slices.Delete(l.waiting, i, i+1)
		l.admit() // those behind it may need less
		return nil, err
	}
	context.AfterFunc(ctx, func() { l.shrink(w, responseSize{}) })
	return w, nil
}

// admit reserves memory for the callers that hold least, and among these for the response that has
// waited longest. The lock is held.
func (l *longRanges) admit() {
	for len(l.waiting) > 0 {
		w := slices.MinFunc(l.waiting, func(a, b *longRange) int {
			return cmp.Compare(l.held[a.account], l.held[b.account])
		})
		if !l.hasRoom(w) {
			return
		}
		l.add(w.account, w.bytes)
		close(w.admitted)
		l.waiting = slices.DeleteFunc(l.waiting, func(o *longRange) bool { return o == w })
	}
}

// hasRoom reports whether a response fits now. Beside other callers, one must leave as much free
// as it holds already.
func (l *longRanges) hasRoom(w *longRange) bool {
	free := l.bytesMax - l.bytes - w.bytes
	return l.bytesMax == 0 || free >= l.held[w.account] || free >= 0 && !w.account.Competes()
}

func (l *longRanges) add(a *admission.Account, bytes int64) {
	l.bytes += bytes
	if l.held[a] += bytes; l.held[a] == 0 {
		delete(l.held, a)
	}
}

// shrink releases what w has reserved beyond a size.
func (l *longRanges) shrink(w *longRange, size responseSize) {
	l.mu.Lock()
	defer l.mu.Unlock()
	excess := max(w.bytes-size.memory(), 0)
	w.bytes -= excess
	l.add(w.account, -excess)
	l.admit()
}
