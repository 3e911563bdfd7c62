package cli

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// readiness waits for a node of this process to serve. Only store must be set.
type readiness struct {
	store kv.Store
	// nodeFailed and portFailed deliver errors that end the wait.
	nodeFailed, portFailed <-chan error
	// patient goes on waiting after an error of the store.
	patient bool
	// waits is told what the node waits for, each time that it is asked.
	waits func(reason string)
}

// await returns nil once the node is ready, else its error or the cause of ctx's end.
func (r readiness) await(ctx context.Context) error {
	for {
		asked := time.Now()
		status, err := r.store.Status(ctx)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil && r.patient:
		case err != nil || status.Ready:
			return err
		case r.waits != nil:
			r.waits(status.Waiting)
		}
		// With thousands of shards the calls would take the node's time, so the pause grows.
		select {
		case <-time.After(min(10*time.Millisecond+20*time.Since(asked), time.Second)):
		case <-ctx.Done():
			return context.Cause(ctx)
		case err := <-r.nodeFailed:
			return err
		case err := <-r.portFailed:
			return err
		}
	}
}
