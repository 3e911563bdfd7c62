package server

import (
	"context"
	"errors"
	"sync"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
)

// WouldRejoin reports whether a node has ended because it was removed, and would forget that. A
// service manager that restarted it would undo the removal.
func WouldRejoin(c *config.Resolved, ended error) bool {
	return errors.Is(ended, node.ErrRemoved) && c.Node.Durability == node.DurabilityMemory &&
		len(c.Node.Cluster.Join) > 0
}

// Removed stands in for such a node, so that nothing restarts its process.
type Removed struct{}

// Status says what the process waits for.
func (Removed) Status(context.Context) (kv.Status, error) {
	return kv.Status{Waiting: "a signal: the node was removed from its cluster"}, nil
}

// Serve answers health checks at the addresses for metrics, until ctx ends.
func (Removed) Serve(ctx context.Context, c *config.Resolved) error {
	listeners, err := bindAll("metrics", c.Metrics, c.Node.ReusePort)
	if err != nil {
		c.Node.Logger.Warn("health checks get no answer", "error", err)
	}
	server := httpapi.NewServer(notReady("the node was removed from its cluster"), c.Node.Logger)
	var serving sync.WaitGroup
	for _, l := range listeners {
		serving.Go(func() { _ = server.Serve(l) }) // it ends with Close
	}
	<-ctx.Done()
	defer serving.Wait()
	return server.Close()
}
