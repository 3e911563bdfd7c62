package etcdapi

import (
	"context"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// tenantKey is the metadata that names the tenant in which root acts.
const tenantKey = "miruvor-tenant"

// actsInTenant reports whether a method honors tenantKey, or has the same answer for all tenants.
func actsInTenant(name string) bool {
	switch service, method, _ := strings.Cut(strings.TrimPrefix(name, "/"), "/"); service {
	case "etcdserverpb.Auth":
		return method == "Authenticate" || method == "AuthStatus"
	case "etcdserverpb.Cluster":
		return method == "MemberList"
	case "etcdserverpb.Maintenance":
		return method != "MoveLeader" && method != "Downgrade"
	}
	return true
}

// withCredentials adds a call's credentials and account to ctx. Unary calls skip this while
// authentication and auditing are off. Streams don't, because authentication may be
// enabled while they run.
func withCredentials(
	ctx context.Context, md metadata.MD, users *auth.Keeper, stream bool,
) context.Context {
	tenant := strings.Join(md[tenantKey], ",")
	if users == nil || users.Open() && tenant == "" && !stream && !users.HasAuditLog() {
		return ctx
	}
	c := credentialsOf(ctx)
	if c.Tenant = tenant; tenant == "" && len(md[follow.StandbyKey]) > 0 {
		c.Tenant, c.Behalf = auth.StandbyTenant, strings.Join(md[follow.BehalfKey], ",")
	}
	return admission.WithAccount(auth.NewContext(ctx, c), users.Account(ctx, c))
}

func credentialsOf(ctx context.Context) auth.Credentials {
	token := metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameGRPC)
	if len(token) == 0 { // etcd's JSON API and some clients use HTTP's header
		token = metadata.ValueFromIncomingContext(ctx, rpctypes.TokenFieldNameSwagger)
	}
	if len(token) == 0 {
		return auth.Credentials{CommonName: certs.ClientName(ctx)}
	}
	return auth.Credentials{Token: strings.TrimPrefix(token[0], "Bearer ")}
}

// requireRoot returns etcd's error unless the caller has root permissions. what names the
// action, as in "may not <what>".
func (a *API) requireRoot(ctx context.Context, what string) error {
	if a.users == nil {
		return nil
	}
	return toEtcdError(a.users.RequireRoot(ctx, what))
}
