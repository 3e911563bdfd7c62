package httpclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/node/eventlog"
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

// Events lists the events of the cluster.
func (c *Client) Events(ctx context.Context, q eventlog.Query) (r eventlog.Report, err error) {
	query := url.Values{
		"limit": {strconv.Itoa(q.Limit)}, "kind": {strings.Join(q.Kinds, ",")}, "node": {q.Node},
	}
	if q.Within > 0 {
		query.Set("since", q.Within.String())
	} else if !q.Since.IsZero() {
		query.Set("since", q.Since.UTC().Format(time.RFC3339Nano))
	}
	err = c.doJSON(ctx, &call{method: http.MethodGet, path: "/v1/events", query: query}, &r)
	return r, err
}
