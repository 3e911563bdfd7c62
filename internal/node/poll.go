package node

import (
	"context"
	"time"
)

// pollPause is the usual time between two attempts at something that other nodes must allow.
const pollPause = 50 * time.Millisecond

// poll calls done until it returns true, with a pause between the calls. It reports false if ctx
// ends first.
func poll(ctx context.Context, pause time.Duration, done func() bool) bool {
	for !done() {
		if !sleep(ctx, pause) {
			return false
		}
	}
	return true
}

// sleep waits for d. It reports false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
