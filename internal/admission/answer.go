package admission

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

const (
	// An answer that needs up to shortMemory is not recorded: ports bound the number of these.
	shortMemory       = 16 << 10
	listMemoryAtFirst = 64 << 10
	// pairMemory is what a key needs beside its bytes.
	pairMemory = 128
)

// Range reads once there is memory for the answer. The caller releases the hold, which may be nil,
// when that is sent. read may be called twice.
func (l *Ledger) Range(
	ctx context.Context, req *kv.RangeRequest, read func() (kv.RangeResponse, error),
) (resp kv.RangeResponse, h *Hold, err error) {
	kind := KindOf(req)
	if need := expected(ctx, kind); kind != Get || need <= shortMemory {
		h, err = l.reserve(ctx, need)
	} else if h = l.Open(ctx, Answers); !h.Try(need) {
		read = asGuess(ctx, l, Guesses, read)
	}
	if err != nil {
		return resp, nil, err
	}
	return answer(ctx, l, h, kind, read, func(r kv.RangeResponse) int64 { return memoryOf(r.KVs) })
}

// asGuess is for a get that may be long, and finds no memory. It must not wait for any, since it
// may be short. So it is read to learn its length, but only a few of a caller at a time.
func asGuess[T any](
	ctx context.Context, l *Ledger, turns Resource, read func() (T, error),
) func() (T, error) {
	isFirst := turns != NoTurns
	return func() (none T, _ error) {
		if isFirst {
			isFirst = false
			guess, err := l.awaitInTime(ctx, turns, 1)
			if err != nil {
				return none, err
			}
			defer guess.Release()
		}
		return read()
	}
}

// Txn is Range for a transaction, and sets its Shape. It may write, so its answer must not be
// dropped. Instead its BytesMax is what it has memory for, and the store asks for more.
func (l *Ledger) Txn(
	ctx context.Context, limits kv.Limits, req *kv.TxnRequest, run func() (kv.TxnResponse, error),
) (kv.TxnResponse, *Hold, error) {
	if limits.Measure(req); req.Shape == nil || !req.Shape.Reads {
		resp, err := run() // which refuses one without a shape
		return resp, nil, err
	}
	// It likely returns what the last one did, or a value like the one that it puts.
	own := int64(2*req.Shape.Bytes + pairMemory*req.Shape.Ops)
	room := &txnRoom{likely: max(expected(ctx, Write), own) / 4 * 5}
	req.BytesMax = room.begin(ctx, l)
	req.Shape.Grow = func() (int, error) { return room.grow(ctx, l) }
	resp, err := run()
	if err != nil {
		room.held.Release()
		return resp, nil, err
	}
	need := txnMemory(resp)
	h, fits := l.adjust(ctx, room.held, Write, need)
	if !fits { // the keys are very short, or the store has disregarded BytesMax
		h.Set(need)
	}
	return resp, h, nil
}

// txnRoom is the memory for the answer to a transaction. held is nil while that is short.
type txnRoom struct {
	held          *Hold
	bytes, likely int64
}

const (
	roomGrowth = 16
	// From roomBytesMax on only the store's own bound applies, which needs about twice as much.
	roomBytesMax = 8 << 20
)

// begin takes the likely amount if that is free. It does not wait, since the answer may be short.
func (r *txnRoom) begin(ctx context.Context, l *Ledger) (bytesMax int) {
	if r.bytes = shortMemory; r.likely > shortMemory {
		if r.held = l.Open(ctx, Answers); r.held.Try(roundRoom(r.likely)) {
			r.bytes = roundRoom(r.likely)
		}
	}
	return r.bytesMax()
}

func (r *txnRoom) grow(ctx context.Context, l *Ledger) (bytesMax int, err error) {
	r.held.Release()
	r.bytes = roundRoom(max(roomGrowth*r.bytes, r.likely))
	r.held, err = l.reserve(ctx, r.bytes)
	return r.bytesMax(), err
}

func roundRoom(bytes int64) int64 {
	if bytes >= roomBytesMax {
		return 2 * roomBytesMax
	}
	return bytes
}

func (r *txnRoom) bytesMax() int {
	if r.bytes >= roomBytesMax {
		return 0
	}
	return int(r.bytes / 2)
}

// answer reads with the memory of h. If the answer needs more and that is not free, it drops the
// answer, waits for as much, and reads again.
func answer[T any](
	ctx context.Context, l *Ledger, h *Hold, kind Kind, read func() (T, error),
	memory func(T) int64,
) (none T, _ *Hold, _ error) {
	for isLast := false; ; isLast = true {
		resp, err := read()
		if err != nil {
			h.Release()
			return resp, nil, err
		}
		need, fits := memory(resp), false
		if h, fits = l.adjust(ctx, h, kind, need); fits {
			return resp, h, nil
		} else if isLast {
			h.Set(need)
			return resp, h, nil
		}
		h.Release()
		if h, err = l.reserve(ctx, need); err != nil {
			return none, nil, err
		}
	}
}

// AwaitAnswer waits for the memory of an answer of a known bound, and holds it until ctx ends.
func (l *Ledger) AwaitAnswer(ctx context.Context, memory int64) error {
	held, err := l.reserve(ctx, memory)
	held.ReleaseAfter(ctx)
	return err
}

// reserve waits for the memory of an answer. It returns no hold for a short one.
func (l *Ledger) reserve(ctx context.Context, need int64) (*Hold, error) {
	if need <= shortMemory {
		return nil, nil
	}
	return l.awaitInTime(ctx, Answers, need)
}

// awaitInTime is Await for a request, which needs time to run afterwards.
func (l *Ledger) awaitInTime(ctx context.Context, r Resource, n int64) (*Hold, error) {
	if h := l.Open(ctx, r); h.Try(n) {
		return h, nil
	}
	if l.cfg.Waited != nil {
		defer l.cfg.Waited(ctx, l.cfg.Now())
	}
	wait := waitBudget(ctx, ListWaitTimeouts*l.cfg.RequestTimeout)
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	if r.isMemory() && r != Transactions { // which never need more than there is
		n = min(n, l.Size(r)/2)
	}
	return l.Await(ctx, r, n)
}

// expected returns the memory for a connection's next answer.
func expected(ctx context.Context, kind Kind) int64 {
	if c := ConnOf(ctx); c != nil {
		return c.answers[kind].Load()
	}
	return 0
}

// adjust sets a hold, which may be nil, to what its answer needs, if that fits.
func (l *Ledger) adjust(ctx context.Context, h *Hold, kind Kind, need int64) (_ *Hold, fits bool) {
	if h == nil && need <= shortMemory {
		return nil, true
	}
	if h == nil {
		h = l.Open(ctx, Answers)
	}
	if c := h.conn; c != nil { // of two concurrent updates, one may be lost
		c.answers[kind].Store(max(need, c.answers[kind].Load()/4))
	}
	if need > max(h.amount, shortMemory) { // which only this goroutine changes now
		return h, h.Try(need - h.amount)
	}
	h.Set(need)
	return h, true
}

// memoryOf counts keys and values twice, since they are also encoded.
func memoryOf(pairs []kv.KeyValue) (bytes int64) {
	for i := range pairs {
		bytes += pairMemory + 2*int64(len(pairs[i].Key)+len(pairs[i].Value))
	}
	return bytes
}

func txnMemory(resp kv.TxnResponse) (bytes int64) {
	for _, r := range resp.Results {
		switch {
		case r.Range != nil:
			bytes += memoryOf(r.Range.KVs)
		case r.Delete != nil:
			bytes += memoryOf(r.Delete.Prev)
		case r.Put != nil && r.Put.Prev != nil:
			bytes += memoryOf([]kv.KeyValue{*r.Put.Prev})
		case r.Txn != nil:
			bytes += txnMemory(*r.Txn)
		}
	}
	return bytes
}
