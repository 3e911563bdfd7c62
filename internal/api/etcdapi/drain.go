package etcdapi

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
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
