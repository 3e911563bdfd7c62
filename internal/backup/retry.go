package backup

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// pauses is the backoff schedule of Persist.
var pauses = [...]time.Duration{
	100 * time.Millisecond, 300 * time.Millisecond, time.Second, 3 * time.Second,
}

// final are the permanent errors.
var final = [...]error{
	kv.ErrCompacted, kv.ErrFutureRevision, kv.ErrInvalid, kv.ErrLeaseNotFound, kv.ErrCorrupt,
	kv.ErrStopped, kv.ErrUnauthenticated, kv.ErrPermissionDenied, kv.ErrTenantNotFound,
	kv.ErrTenantLost,
}

// Persist retries a request until it succeeds or fails permanently, for some seconds.
func Persist(ctx context.Context, request func() error) error {
	err := request()
	for _, pause := range pauses {
		if err == nil || IsFinal(err) || ctx.Err() != nil {
			return err
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return errors.Join(context.Cause(ctx), err)
		}
		err = request()
	}
	return err
}

// IsFinal reports whether another attempt of a request would fail in the same way.
func IsFinal(err error) bool {
	return slices.ContainsFunc(final[:], func(e error) bool { return errors.Is(err, e) })
}
