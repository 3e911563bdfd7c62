package httpclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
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

// Compact implements kv.Store. Below the first revision there is nothing to compact, so
// that needs no request.
func (c *Client) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	if rev <= 0 {
		return 0, kv.Because(kv.ErrCompacted, "there is no revision %d; the first is %d",
			int64(rev), int64(kv.FirstRevision))
	}
	body, err := json.Marshal(kvjson.NewCompact(rev))
	if err != nil {
		return 0, fmt.Errorf("encode the revision: %w", err)
	}
	call := &call{method: http.MethodPost, path: "/v1/compact", body: body, writes: true}
	got, err := c.do(ctx, call)
	if err != nil {
		return 0, err
	}
	return got.revision(), nil
}
