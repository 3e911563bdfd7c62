package admission

import (
	"context"
	"math"
	"sync"
	"time"
)

// bucket is a token bucket that holds the tokens of one second. It can go into debt: a request may
// be larger than the bucket, and the size of a response is known only afterwards.
type bucket struct {
	mu sync.Mutex
	// missing is how many tokens the bucket lacked at the time at.
	missing float64
	at      time.Time
}

const forever = time.Duration(math.MaxInt64)

// take returns how long the bucket is empty. Unless that is over maxWait, it takes n tokens; n may
// be negative. A rate of 0 is no limit.
func (b *bucket) take(
	clock func() time.Time, n, perSecond int64, maxWait time.Duration,
) time.Duration {
	if perSecond == 0 {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now, rate := clock(), float64(perSecond)
	b.missing, b.at = max(b.missing-now.Sub(b.at).Seconds()*rate, 0), now
	wait := time.Duration(max(b.missing+1-rate, 0) / rate * float64(time.Second))
	if wait <= maxWait {
		b.missing += float64(n)
	}
	return wait
}

// rateWaitDivisor: a request waits for a rate limit for at most this part of the request timeout.
const rateWaitDivisor = 5

// AwaitRequest waits until the account's rate allows another request. If that would take too long,
// it returns kv.ErrTooManyRequests at once.
func (a *Account) AwaitRequest(ctx context.Context) error {
	if a == nil {
		return nil
	}
	return a.awaitTokens(ctx, &a.requests, limitRequests, 1, a.share.Load().RequestsPerSecond)
}

// AwaitBytes is AwaitRequest for the bytes of a request that takes no turn on this node.
func (a *Account) AwaitBytes(ctx context.Context, bytes int64) error {
	if a == nil {
		return nil
	}
	return a.awaitTokens(ctx, &a.bytes, limitBytes, bytes, a.share.Load().BytesPerSecond)
}

func (a *Account) awaitTokens(ctx context.Context, b *bucket, limit string, n, rate int64) error {
	if rate == 0 {
		return nil
	}
	maxWait := max(waitBudget(ctx, a.ledger.cfg.RequestTimeout/rateWaitDivisor), 0)
	wait := b.take(a.ledger.cfg.Now, n, rate, maxWait)
	if wait > maxWait {
		return a.refuse(limit, "is limited to %d %s a second", rate, limit)
	}
	a.sleep(ctx, limit, wait)
	return nil
}

// LimitsBytes reports whether the account's turns may wait for its rate of bytes.
func (a *Account) LimitsBytes() bool { return a != nil && a.share.Load().BytesPerSecond > 0 }

// ChargeBytes counts bytes against the account's rate. It returns how long they should wait.
func (a *Account) ChargeBytes(bytes int64) time.Duration {
	if a == nil {
		return 0
	}
	return a.bytes.take(a.ledger.cfg.Now, bytes, a.share.Load().BytesPerSecond, forever)
}

// sleep waits for a limit, or until ctx ends.
func (a *Account) sleep(ctx context.Context, limit string, wait time.Duration) {
	if wait <= 0 {
		return
	}
	defer a.noteWait(limit, a.ledger.cfg.Now())
	select {
	case <-time.After(wait):
	case <-ctx.Done():
	}
}

func (a *Account) noteWait(limit string, began time.Time) {
	a.ledger.metrics.waited.WithLabelValues(limit).Add(a.ledger.cfg.Now().Sub(began).Seconds())
}
