package httpclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/miruvor/miruvor/internal/meter"
)

// Slow reports the slow requests and disks of the cluster.
func (c *Client) Slow(ctx context.Context, q meter.SlowQuery) (r meter.SlowReport, err error) {
	err = c.doJSON(ctx, &call{method: http.MethodGet, path: "/v1/slow", query: url.Values{
		"limit": {strconv.Itoa(q.Limit)}, "since": {q.Since.String()},
	}}, &r)
	return r, err
}

// Top reports who loads the cluster.
func (c *Client) Top(ctx context.Context, q meter.TopQuery) (r meter.TopReport, err error) {
	err = c.doJSON(ctx, &call{method: http.MethodGet, path: "/v1/top", query: url.Values{
		"limit": {strconv.Itoa(q.Limit)}, "window": {q.Window.String()}, "sort": {q.Sort},
	}}, &r)
	return r, err
}
