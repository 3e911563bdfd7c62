package httpclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/miruvor/miruvor/internal/follow"
)

// Promote is follow.Store.Promote. It takes as long as the cluster needs to read all keys.
func (c *Client) Promote(ctx context.Context, req follow.Request) (follow.Result, error) {
	return c.promote(ctx, "/v1", req)
}

// PromoteTenant is Promote for a tenant.
func (c *Client) PromoteTenant(
	ctx context.Context, name string, req follow.Request,
) (follow.Result, error) {
	return c.promote(ctx, named(tenantsPath, name), req)
}

func (c *Client) promote(
	ctx context.Context, path string, req follow.Request,
) (result follow.Result, _ error) {
	body, err := json.Marshal(req)
	if err != nil {
		return result, fmt.Errorf("encode the request: %w", err)
	}
	got, err := c.do(ctx, &call{
		method: http.MethodPost, path: path + "/promote", body: body, writes: true,
	})
	if err == nil {
		err = json.Unmarshal(got.body, &result)
	}
	return result, err
}
