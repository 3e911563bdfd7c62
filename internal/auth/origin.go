package auth

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
)

func originOf(ctx context.Context) *kv.Origin { return &kv.EnvelopeOf(ctx).Origin }

// WithAddress returns a context for the calls of a client's connection, whose TLS state is in ctx.
func WithAddress(ctx context.Context, address string) context.Context {
	e := kv.Enclose(ctx)
	e.Origin = kv.Origin{Address: address, CommonName: certs.ClientName(ctx)}
	return &e
}

// Address returns what WithAddress was given, or "".
func Address(ctx context.Context) string { return originOf(ctx).Address }

// AsNode returns a context for the requests that a node makes on its own behalf. They
// bypass authorization, so callers must not see their results unless they have the
// permission. They go to the tenant that the request in ctx is bound to.
func AsNode(ctx context.Context) context.Context {
	e := kv.Enclose(ctx)
	e.Origin = kv.Origin{IsNode: true}
	return &e
}
