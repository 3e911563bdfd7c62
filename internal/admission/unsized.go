package admission

import (
	"context"
	"errors"
	"math"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// A key of a lease takes keyCopies times its bytes and keyMemory: decoded, as text and encoded.
	keyCopies, keyMemory = 4, 128
	// idMemory is the same for a lease in the list of all.
	idMemory = 128
)

// Lease is LeaseTimeToLive of a store. It holds the memory of the answer until ctx ends.
func (l *Ledger) Lease(
	ctx context.Context, s kv.Store, id kv.LeaseID, withKeys bool,
) (kv.Lease, error) {
	if !withKeys {
		return s.LeaseTimeToLive(ctx, id, false)
	}
	read := func() (kv.Lease, error) {
		lease, err := s.LeaseTimeToLive(ctx, id, true)
		if keysMemory(lease) > l.Size(LongAnswers) {
			return kv.Lease{}, kv.Because(kv.ErrTooLarge,
				"lease %d has %d keys, more than this node has memory to send", int64(id),
				len(lease.Keys))
		}
		return lease, err
	}
	return unsized(ctx, l, Guesses, read, keysMemory)
}

func keysMemory(lease kv.Lease) (bytes int64) {
	for _, key := range lease.Keys {
		bytes += keyCopies*int64(len(key)) + keyMemory
	}
	return bytes
}

// Leases is Lease for the list of all.
func (l *Ledger) Leases(ctx context.Context, s kv.Store) (kv.LeaseList, error) {
	read := func() (kv.LeaseList, error) { return s.Leases(ctx) }
	memory := func(list kv.LeaseList) int64 { return idMemory * int64(len(list.IDs)) }
	return unsized(ctx, l, Guesses, read, memory)
}

// Body returns the answer that build makes, in one of the turns, and holds its memory until ctx
// ends. build may be called twice.
func (l *Ledger) Body(
	ctx context.Context, turns Resource, build func() ([]byte, error),
) ([]byte, error) {
	return unsized(ctx, l, turns, build, func(body []byte) int64 { return int64(cap(body)) })
}

// unsized reads an answer whose length nothing predicts.
func unsized[T any](
	ctx context.Context, l *Ledger, turns Resource, read func() (T, error), memory func(T) int64,
) (T, error) {
	resp, held, err := answer(ctx, l, nil, Control, asGuess(ctx, l, turns, read), memory)
	held.ReleaseAfter(ctx)
	return resp, err
}

// A shard makes a list of up to pageBytes at once, and only one at a time.
const pageBytes = 1 << 20

// ListKeys calls list with a bound for the keys of a lease. If that returns kv.ErrTooLarge, it
// waits for its turn, and calls it with the store's own bound. Renewals depend on it, so it waits
// for nothing that a slow reader can hold.
func (l *Ledger) ListKeys(ctx context.Context, list func(bytesMax int) error) error {
	if err := list(pageBytes); !errors.Is(err, kv.ErrTooLarge) {
		return err
	}
	turn, err := l.awaitInTime(ctx, LongLists, 1)
	if err != nil {
		return err
	}
	defer turn.Release()
	return list(math.MaxInt32)
}
