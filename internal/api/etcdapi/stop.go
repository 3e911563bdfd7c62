package etcdapi

import (
	"context"

	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// Stop stops a server that NewServer made. It refuses new connections, ends all streams
// as Drain does, and waits for other requests until ctx ends. Then it cancels them.
// When it returns, no handler runs any more.
func (a *API) Stop(ctx context.Context, server *grpcserver.Server) {
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		server.GracefulStop()
	}()
	a.Drain()
	select {
	case <-stopped:
	case <-ctx.Done():
		server.Stop()
		<-stopped
	}
}
