package versions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// Retry repeats the requests of a long job, which must not start again because of an election. The
// zero Retry makes five attempts, with about four seconds of pauses.
type Retry struct {
	// Runtime is nil for real time.
	Runtime sched.Runtime
	// For, unless 0, is how long the attempts go on after the first failure.
	For time.Duration
	// Timeout, unless 0, limits each attempt.
	Timeout time.Duration
	// Warn, unless nil, gets the error before each pause of a second or more.
	Warn func(error)
}

// pauses are the times between attempts. The last one is repeated as long as Retry.For lasts.
var pauses = [...]time.Duration{
	100 * time.Millisecond, 300 * time.Millisecond, time.Second, 3 * time.Second,
}

func (r Retry) runtime() sched.Runtime { return cmp.Or[sched.Runtime](r.Runtime, sched.RealTime{}) }

// Once makes one attempt. If that runs out of time, the error is a kv.ErrTimeout.
func (r Retry) Once(ctx context.Context, request func(context.Context) error) error {
	if r.Timeout == 0 {
		return request(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	err := request(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		return kv.Because(errors.Join(kv.ErrTimeout, err), "%v", err)
	}
	return err
}

// Do repeats an idempotent request while its error is temporary. The job has reached its store
// before, so Do also waits for one that has become unreachable.
func (r Retry) Do(ctx context.Context, request func(context.Context) error) error {
	rt := r.runtime()
	err := r.Once(ctx, request)
	for try, began := 0, rt.Now(); ctx.Err() == nil; try++ {
		isOver := r.For == 0 && try == len(pauses) || r.For > 0 && rt.Now().Sub(began) >= r.For
		if isOver || !kv.IsTemporary(err) && !errors.Is(err, kv.ErrUnreachable) {
			break
		}
		pause := pauses[min(try, len(pauses)-1)]
		if r.Warn != nil && pause >= time.Second {
			r.Warn(err)
		}
		if !rt.Sleep(ctx, pause) {
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
		err = r.Once(ctx, request)
	}
	return err
}

// Retried returns a call, such as a store's Range, with the retries of r.
func Retried[Q, R any](
	r Retry, call func(context.Context, Q) (R, error),
) func(context.Context, Q) (R, error) {
	return func(ctx context.Context, req Q) (resp R, err error) {
		err = r.Do(ctx, func(ctx context.Context) (err error) {
			resp, err = call(ctx, req)
			return err
		})
		return resp, err
	}
}
