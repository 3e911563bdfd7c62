// Package bulk puts and deletes more keys than one transaction can, in batches. It retries
// temporary errors. Each batch is atomic; the whole is not.
package bulk

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// retryPause is the pause before the retry of a temporary error, retryMax the time
// limit for retries.
const (
	retryPause = 200 * time.Millisecond
	retryMax   = time.Minute
)

// Backoff waits before a retry, or returns the cause of ctx's end.
func Backoff(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(retryPause):
		return nil
	}
}

// IsTemporary reports whether an error may be temporary.
// Only idempotent requests may be retried.
func IsTemporary(err error) bool {
	for _, temporary := range []error{
		kv.ErrTimeout, kv.ErrUncertain, kv.ErrTooManyRequests, kv.ErrNoLeader,
		kv.ErrNotReady, kv.ErrStopped, kv.ErrConflict,
	} {
		if errors.Is(err, temporary) {
			return true
		}
	}
	return false
}
