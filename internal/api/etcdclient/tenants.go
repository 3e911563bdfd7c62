package etcdclient

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/miruvor/miruvor/internal/follow"
)

var _ follow.HostSource = (*Client)(nil)

// catalogRead allows for thousands of tenants.
var catalogRead = policy{timeout: 5 * time.Second}

// Catalog implements follow.HostSource.
func (c *Client) Catalog(ctx context.Context, p follow.Poll) (*follow.Catalog, error) {
	req, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	answer, err := call(ctx, c, catalogRead,
		func(ctx context.Context, conn *grpc.ClientConn) ([]byte, error) {
			var resp wrapperspb.BytesValue
			err := conn.Invoke(ctx, "/"+follow.Service+"/Catalog", wrapperspb.Bytes(req), &resp)
			return resp.Value, err
		})
	if err != nil {
		return nil, err
	}
	catalog := new(follow.Catalog)
	if err := json.Unmarshal(answer, catalog); err != nil {
		return nil, fmt.Errorf("the source's catalog: %w", err)
	}
	return catalog, nil
}

// Tenant implements follow.HostSource. The result uses the endpoints that c's surveys accept.
func (c *Client) Tenant(exact string) follow.Source {
	t := &Client{options: c.options, surveys: c.surveys, tenant: exact}
	t.current.Store(c.current.Load())
	return t
}

type tenantKey struct{}

// inTenant marks the calls of a client from Tenant. Their answers have the ID and the revisions of
// that tenant, and say nothing about the channel.
func (c *Client) inTenant(ctx context.Context) context.Context {
	if c.tenant == "" {
		return ctx
	}
	return context.WithValue(ctx, tenantKey{}, c.tenant)
}

func tenantOf(ctx context.Context) string {
	exact, _ := ctx.Value(tenantKey{}).(string)
	return exact
}
