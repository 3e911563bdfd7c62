package server

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// Readiness waits for a node of this process to serve. Only store must be set.
type Readiness struct {
	Store kv.Store
	// NodeFailed and portFailed deliver errors that end the wait.
	NodeFailed, portFailed <-chan error
	// patient goes on waiting after an error of the store.
	patient bool
	// waits is told what the node waits for, each time that it is asked.
	waits func(reason string)
}

// Await returns nil once the node is ready, else its error or the cause of ctx's end.
func (r Readiness) Await(ctx context.Context) error {
	for {
		asked := time.Now()
		status, err := r.Store.Status(ctx)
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
		case err := <-r.NodeFailed:
			return err
		case err := <-r.portFailed:
			return err
		}
	}
}
