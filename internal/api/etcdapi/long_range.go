package etcdapi

import (
	"cmp"
	"context"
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
	ledger *admission.Ledger
	// bytesMax bounds all of them together.
	bytesMax int64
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

// isBounded is false for a node that does not know its memory.
func (l *longRanges) isBounded() bool { return l.bytesMax != admission.Unlimited }

// fits reports whether a response can be sent at all.
func (l *longRanges) fits(s responseSize) bool {
	return s.bytes <= responseBytesMax && s.memory() <= l.bytesMax
}

// tryReserve reserves memory for a response until ctx ends. It returns nil instead of waiting.
func (l *longRanges) tryReserve(ctx context.Context, size responseSize) *admission.Hold {
	held := l.ledger.Open(ctx, admission.LongAnswers)
	if !l.fits(size) || !held.Try(size.memory()) {
		return nil
	}
	held.ReleaseAfter(ctx)
	return held
}

// mustWait reports whether reserve would wait now.
func (l *longRanges) mustWait(ctx context.Context, size responseSize) bool {
	held := l.ledger.Open(ctx, admission.LongAnswers)
	defer held.Release()
	return !held.Try(size.memory())
}

// reserve waits until there is memory for a response that fits. It returns the error of
// ctx, or kv.ErrTooManyRequests.
func (l *longRanges) reserve(ctx context.Context, size responseSize) (*admission.Hold, error) {
	defer meter.From(ctx).AddWait(time.Now())
	waiting, cancel := context.WithTimeout(ctx, longRangeWaitMax)
	defer cancel()
	held, err := l.ledger.Await(waiting, admission.LongAnswers, size.memory())
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	held.ReleaseAfter(ctx)
	return held, nil
}
