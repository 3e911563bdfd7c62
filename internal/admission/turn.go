package admission

import (
	"container/list"
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Kind is a class of requests with similar latencies and responses.
type Kind uint8

// The kinds. Control is for requests without keys, such as renewals of leases.
const (
	Get Kind = iota
	List
	Write
	Control
	events
	kinds
)

// Work describes a request to a shard.
type Work struct {
	Shard kv.ShardID
	Kind  Kind
	// Bytes is the size of its keys and values, Ops the number of its operations.
	Bytes, Ops int64
	// Vital work may wait, but is never refused.
	Vital bool
}

// Costs are in bytes. A request costs its keys and values and those of its response, and these.
const (
	requestCost = 4 << 10
	opCost      = 1 << 10
	// keyCost is for each key that it has returned or changed.
	keyCost = 64
	// A request that costs more than shortCostMax is long.
	shortCostMax = 8 * requestCost
	// listBytesAtFirst is an account's first estimate for lists.
	listBytesAtFirst = 256 << 10
)

// vitalWaitMax bounds the wait of a renewal, well below the shortest lease.
const vitalWaitMax = 250 * time.Millisecond

// Turn is a request that counts for its account. The nil Turn counts nothing.
type Turn struct {
	account *Account
	conn    *Conn
	work    Work
	// expected is the estimated size of the response. prepaid of it is charged to the rate.
	expected, prepaid int64
	cost              int64

	// The queue's lock guards the rest. flow is nil if the request does not pass the queue.
	flow *flow
	// queued is among the waiting turns of flow, place among the running ones of the queue. That is
	// nil once the turn is overdue.
	queued place
	place  *list.Element
	// began is zero until the turn begins, which closes begun.
	began time.Time
	begun chan struct{}
	// unloaded is set if little was in flight when it began, skipped if it skipped the queue.
	unloaded, skipped bool
}

// TakesTurns reports whether AwaitTurn has anything to do.
func (a *Account) TakesTurns() bool {
	if a == nil {
		return false
	}
	a.noteActive(nil)
	return a.Competes() || a.share.Load().BytesPerSecond > 0
}

// AwaitTurn waits until the account's rate of bytes allows a request, and until it is the
// account's turn. It returns kv.ErrTooManyRequests, or a Turn that the caller must end.
func (a *Account) AwaitTurn(ctx context.Context, w Work) (*Turn, error) {
	t := &Turn{account: a, conn: ConnOf(ctx), work: w, expected: a.responses[w.Kind].Load()}
	t.cost = requestCost + w.Ops*opCost + w.Bytes + t.expected
	if err := t.awaitRate(ctx); err != nil {
		return nil, err
	}
	if !a.Competes() || a.ledger.queue.add(t) {
		return t, nil
	}
	defer a.noteWait(limitTurn, a.ledger.cfg.Now())
	expiry := time.NewTimer(waitBudget(ctx, t.waitMax()))
	defer expiry.Stop()
	select {
	case <-t.begun:
		return t, nil
	case <-expiry.C:
	case <-ctx.Done():
	}
	if a.ledger.queue.stopWaiting(t) {
		return t, nil
	}
	a.ChargeBytes(-w.Bytes - t.prepaid)
	return nil, a.refuse(limitTurn, "has more waiting for shard %v than its share of this node "+
		"does in time", w.Shard)
}

func (t *Turn) awaitRate(ctx context.Context) error {
	a := t.account
	rate := a.share.Load().BytesPerSecond
	if rate == 0 || t.work.Kind == Control || t.work.Kind == events {
		return nil
	}
	t.prepaid = min(t.expected, rate/4) // a wrong estimate must not refuse the next request
	if t.work.Vital {
		a.sleep(ctx, limitBytes, waitBudget(ctx, a.ChargeBytes(t.work.Bytes+t.prepaid)))
		return nil
	}
	return a.awaitTokens(ctx, &a.bytes, limitBytes, t.work.Bytes+t.prepaid, rate)
}

func (t *Turn) waitMax() time.Duration {
	switch {
	case t.work.Kind == List || t.work.Kind == events:
		return ListWaitTimeouts * t.account.ledger.cfg.RequestTimeout
	case t.work.Vital:
		return vitalWaitMax
	}
	return t.account.ledger.cfg.RequestTimeout
}

// Outcome is what a request has done. The zero Outcome is a failure.
type Outcome struct {
	Served bool
	// Bytes is the size of the response, Keys the number of keys returned or changed.
	Bytes, Keys int64
}

// End ends a request, and corrects its cost.
func (t *Turn) End(o Outcome) {
	if t == nil {
		return
	}
	a := t.account
	a.ChargeBytes(o.Bytes - t.prepaid)
	actual := o.Bytes + o.Keys*keyCost
	if o.Served { // of two concurrent updates, one may be lost
		average := &a.responses[t.work.Kind]
		average.Store((3*average.Load() + o.Bytes) / 4)
	}
	if t.flow != nil {
		a.ledger.queue.end(t, actual-t.expected, o.Served)
	}
}
