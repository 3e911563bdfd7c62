package etcdapi

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// LinkAddress is the address of connections inside the process, which the JSON API uses
// for its calls. Their metadata has the address of the client.
const LinkAddress = "bufconn"

// withCredentials returns a context with the credentials of a call. A single request
// keeps its context if neither authentication nor an audit log needs them. A stream may
// outlast that.
func withCredentials(ctx context.Context, users *auth.Keeper, stream bool) context.Context {
	if users == nil || users.Open() && !stream && !users.HasAuditLog() {
		return ctx
	}
	if users.HasAuditLog() && auth.Address(ctx) == LinkAddress {
		if from := metadata.ValueFromIncomingContext(ctx, "x-forwarded-for"); len(from) > 0 {
			list := strings.Split(from[len(from)-1], ",")
			ctx = auth.WithAddress(ctx, strings.TrimSpace(list[len(list)-1]))
		}
	}
	token := metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)
	if len(token) == 0 { // etcd's JSON API and some clients use HTTP's header
		token = metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameSwagger)
	}
	if len(token) == 0 {
		return auth.NewContext(ctx, auth.Credentials{CommonName: certs.ClientName(ctx)})
	}
	return auth.NewContext(ctx, auth.Credentials{Token: strings.TrimPrefix(token[0], "Bearer ")})
}

// requireRoot returns etcd's error unless the caller may do everything. what completes
// "may not".
func (a *API) requireRoot(ctx context.Context, what string) error {
	if a.users == nil {
		return nil
	}
	return toEtcdError(a.users.RequireRoot(ctx, what))
}
