package etcdapi

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

// Drain ends long-lived streams and blocked Lock and Campaign calls, so that their
// clients go to another node. Later ones end at once. Other calls are not affected.
func (a *API) Drain() { a.drain() }

// cancelOnDrain returns a context for a call that waits for other clients. It ends with
// ctx or when Drain is called, then with the cause kv.ErrStopped. The caller has to
// call release.
func (a *API) cancelOnDrain(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	leave := context.AfterFunc(a.draining, func() { cancel(kv.ErrStopped) })
	return ctx, func() {
		leave()
		cancel(nil)
	}
}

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
