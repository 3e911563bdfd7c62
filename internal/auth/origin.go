package auth

import (
	"context"

	"github.com/miruvor/miruvor/internal/net/certs"
)

// origin is where a call comes from. It is one value of the context, since each call looks it up.
type origin struct {
	// address and commonName are those of a client's connection.
	address, commonName string
	isNode              bool
}

type originKey struct{}

func originOf(ctx context.Context) origin {
	from, _ := ctx.Value(originKey{}).(origin)
	return from
}

// WithAddress returns a context for the calls of a client's connection, whose TLS state is in ctx.
func WithAddress(ctx context.Context, address string) context.Context {
	from := origin{address: address, commonName: certs.ClientName(ctx)}
	return context.WithValue(ctx, originKey{}, from)
}

// Address returns what WithAddress was given, or "".
func Address(ctx context.Context) string { return originOf(ctx).address }

// AsNode returns a context for the requests that a node makes on its own behalf. They
// bypass authorization, so callers must not see their results unless they have the
// permission. They go to the tenant that the request in ctx is bound to.
func AsNode(ctx context.Context) context.Context {
	return context.WithValue(ctx, originKey{}, origin{isNode: true})
}
