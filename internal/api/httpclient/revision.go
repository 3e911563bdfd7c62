package httpclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/miruvor/miruvor/internal/api/kvjson"
	"github.com/miruvor/miruvor/internal/kv"
)

// BumpRevision implements kv.Store.
func (c *Client) BumpRevision(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	body, err := json.Marshal(kvjson.Bump{Revision: rev})
	if err != nil {
		return 0, fmt.Errorf("encode the revision: %w", err)
	}
	got, err := c.do(ctx, &call{method: http.MethodPost, path: "/v1/revision", body: body})
	if err != nil {
		return 0, err
	}
	return got.revision(), nil
}
