package kv

import "context"

type routeKey struct{}

// routed saves the second allocation of context.WithValue.
type routed struct {
	context.Context
	mapVersion uint64
}

func (r *routed) Value(key any) any {
	if key == (routeKey{}) {
		return r
	}
	return r.Context.Value(key)
}

// WithRoute returns the context for a request whose tenant was chosen by a version of the shard
// map. If a later version may choose another, the request fails with ErrRerouted.
func WithRoute(ctx context.Context, mapVersion uint64) context.Context {
	return &routed{ctx, mapVersion}
}

// RouteOf returns the version from WithRoute, or 0.
func RouteOf(ctx context.Context) uint64 {
	if r, ok := ctx.Value(routeKey{}).(*routed); ok {
		return r.mapVersion
	}
	return 0
}
