// Package bulk puts and deletes more keys than one transaction can, in batches. It retries
// temporary errors. Each batch is atomic; the whole is not.
package bulk

import (
	"context"
	"time"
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
