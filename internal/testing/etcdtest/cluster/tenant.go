package cluster

import (
	"context"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"github.com/miruvor/miruvor/internal/auth"
)

// NewTenant enables authentication, creates a tenant, and connects to it. The caller closes the
// connection.
func (c *Cluster) NewTenant(ctx context.Context, name string) (*grpc.ClientConn, error) {
	ctx = auth.AsNode(ctx)
	err := c.users.Change(ctx, auth.All(auth.PutUser(auth.Root, nil),
		auth.GrantRole(auth.Root, auth.Root), auth.Enable(auth.NewTokenKey())))
	if err != nil {
		return nil, err
	}
	n := auth.NewTenant{Name: name}
	if n.PasswordHash, err = c.users.HashPassword(ctx, name); err != nil {
		return nil, err
	}
	if _, err := c.users.CreateTenant(ctx, n); err != nil {
		return nil, err
	}
	t, err := c.users.SignIn(ctx, name, name)
	if err != nil {
		return nil, err
	}
	return Connect(c.addr, grpc.WithPerRPCCredentials(token(t)))
}

type token string

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (t token) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return map[string]string{rpctypes.TokenFieldNameGRPC: string(t)}, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials.
func (token) RequireTransportSecurity() bool { return false }
