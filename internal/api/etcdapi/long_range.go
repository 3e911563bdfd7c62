package etcdapi

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/node/admission"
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

// longRange is a response that waits for memory.
type longRange struct {
	bytes   int64
	account *admission.Account
	// admitted is closed once the memory is reserved.
	admitted chan struct{}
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

// memory estimates the peak memory of a response: during encoding, keys and values exist twice.
func (s responseSize) memory() int64 {
	return 2*s.bytes + s.keys*(keyValueBytes+pairBytesMax)
}

// fits reports whether a response can be sent at all.
func (l *longRanges) fits(s responseSize) bool {
	return s.bytes <= responseBytesMax && (l.bytesMax == 0 || s.memory() <= l.bytesMax)
}

// tryReserve reserves memory for a response until ctx ends, if there is enough and no
// other response waits.
func (l *longRanges) tryReserve(ctx context.Context, size responseSize) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &longRange{bytes: size.memory(), account: admission.AccountOf(ctx)}
	if l.bytesMax > 0 && (len(l.waiting) > 0 || !l.hasRoom(w)) {
		return false
	}
	l.add(w.account, w.bytes)
	context.AfterFunc(ctx, func() { l.release(w) })
	return true
}

// reserve waits until there is memory for a response that fits. It returns the error of
// ctx, or kv.ErrTooManyRequests.
func (l *longRanges) reserve(ctx context.Context, size responseSize) error {
	defer meter.From(ctx).AddWait(time.Now())
	w := &longRange{bytes: size.memory(), account: admission.AccountOf(ctx)}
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
		return err
	}
	context.AfterFunc(ctx, func() { l.release(w) })
	return nil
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
	return free >= l.held[w.account] || free >= 0 && !w.account.Competes()
}

func (l *longRanges) add(a *admission.Account, bytes int64) {
	l.bytes += bytes
	if l.held[a] += bytes; l.held[a] == 0 {
		delete(l.held, a)
	}
}

func (l *longRanges) release(w *longRange) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.add(w.account, -w.bytes)
	l.admit()
}
