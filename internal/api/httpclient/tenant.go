package httpclient

import (
	"cmp"
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const tenantsPath = "/v1/tenants"

type tenantKey struct{}

// InTenant returns a context whose requests go to a tenant, whatever Options.Tenant says.
func InTenant(ctx context.Context, name string) context.Context {
	return context.WithValue(ctx, tenantKey{}, name)
}

func (c *Client) setTenant(req *http.Request) {
	name, _ := req.Context().Value(tenantKey{}).(string)
	if name = cmp.Or(name, c.tenant); name != "" {
		req.Header.Set(kvjson.TenantHeader, name)
	}
}

// CreateTenant creates a tenant.
func (c *Client) CreateTenant(
	ctx context.Context, req kvjson.TenantRequest,
) (t kvjson.CreatedTenant, err error) {
	err = c.exchange(ctx, http.MethodPost, tenantsPath, req, &t)
	return t, err
}

// Tenants lists the tenants, and the shards that have none.
func (c *Client) Tenants(ctx context.Context) ([]kvjson.Tenant, error) {
	var j kvjson.Tenants
	err := c.exchange(ctx, http.MethodGet, tenantsPath, nil, &j)
	return j.Tenants, err
}

// Tenant returns a tenant.
func (c *Client) Tenant(ctx context.Context, name string) (t kvjson.Tenant, err error) {
	err = c.exchange(ctx, http.MethodGet, named(tenantsPath, name), nil, &t)
	return t, err
}

// SetTenant changes a tenant, and returns it.
func (c *Client) SetTenant(
	ctx context.Context, name string, change kvjson.TenantChange,
) (t kvjson.Tenant, err error) {
	err = c.exchange(ctx, http.MethodPatch, named(tenantsPath, name), change, &t)
	return t, err
}

// DeleteTenant deletes a tenant with all its keys.
func (c *Client) DeleteTenant(ctx context.Context, name string) error {
	return c.exchange(ctx, http.MethodDelete, named(tenantsPath, name), nil, nil)
}
