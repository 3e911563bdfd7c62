package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/miruvor/miruvor/internal/kv"
)

// retrier retries requests until they succeed, fail permanently, or have failed for too long.
type retrier struct {
	// each is the timeout of an attempt, total the timeout of all attempts after the
	// first failure.
	each, total time.Duration
	logger      *slog.Logger
}

// Bounds of the backoff between attempts.
const (
	pauseMin = 50 * time.Millisecond
	pauseMax = 5 * time.Second
)

// once makes one attempt.
func (p *retrier) once(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, p.each)
	defer cancel()
	return request(ctx)
}

// retry runs a request with exponential backoff. what names it in the log and in the error.
func (p *retrier) retry(
	ctx context.Context, what string, request func(context.Context) error,
) error {
	var failing time.Time
	pause := pauseMin
	for {
		err := p.once(ctx, request)
		if err == nil {
			return nil
		}
		if failing.IsZero() {
			failing = time.Now()
		}
		if isFinal(err) || ctx.Err() != nil || time.Since(failing) >= p.total {
			return fmt.Errorf("%s: %w", what, err)
		}
		if pause >= time.Second {
			p.logger.Warn("request failed, trying again", "request", what, "error", err)
		}
		if !sleep(ctx, pause/2+rand.N(pause)/2) {
			return fmt.Errorf("%s: %w: %w", what, context.Cause(ctx), err)
		}
		pause = min(2*pause, pauseMax)
	}
}

// sleep returns false if ctx ends before d has passed.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// finalErrors are the permanent errors of the target, finalCodes those of the source.
var (
	finalErrors = []error{
		kv.ErrInvalid, kv.ErrTooLarge, kv.ErrTooManyOps, kv.ErrDuplicateKey, kv.ErrKeyNotFound,
		kv.ErrCompacted, kv.ErrFutureRevision, kv.ErrLeaseNotFound, kv.ErrLeaseExists,
		kv.ErrLeaseTTLTooLarge, kv.ErrCorrupt, kv.ErrPermissionDenied, kv.ErrTenantNotFound,
		kv.ErrTenantLost,
	}
	finalCodes = []codes.Code{
		codes.InvalidArgument, codes.NotFound, codes.PermissionDenied, codes.Unauthenticated,
		codes.OutOfRange, codes.FailedPrecondition, codes.Unimplemented, codes.DataLoss,
	}
)

func isFinal(err error) bool {
	return slices.Contains(finalCodes, codeOf(err)) ||
		slices.ContainsFunc(finalErrors, func(final error) bool { return errors.Is(err, final) })
}

// codeOf returns the code of an error of etcd's client, even if it is wrapped.
func codeOf(err error) codes.Code {
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		return known.Code()
	}
	return status.Code(err)
}
