package httpclient

import (
	"context"
	"net/http"
	"net/url"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

const alarmsPath = "/v1/alarms"

// Alarms lists the alarms of the cluster, by node and kind.
func (c *Client) Alarms(ctx context.Context) ([]kv.Alarm, error) {
	return c.alarms(ctx, &call{method: http.MethodGet, path: alarmsPath})
}

// TenantAlarms returns the alarms in the tenants that Alarms and ClearAlarms leave out.
func (c *Client) TenantAlarms(ctx context.Context) ([]kvjson.TenantAlarms, error) {
	var j kvjson.Alarms
	err := c.doJSON(ctx, &call{method: http.MethodGet, path: alarmsPath}, &j)
	return j.Tenants, err
}

// ClearAlarms clears the alarms of a node and of a kind, and returns those that were
// raised. 0 stands for all nodes, or all kinds.
func (c *Client) ClearAlarms(ctx context.Context, of kv.Alarm) ([]kv.Alarm, error) {
	query := url.Values{}
	if of.Node != 0 {
		query.Set("node", strconv.FormatUint(uint64(of.Node), 10))
	}
	if of.Kind != 0 {
		query.Set("kind", of.Kind.String())
	}
	return c.alarms(ctx, &call{
		method: http.MethodDelete, path: alarmsPath, query: query, writes: true,
	})
}

func (c *Client) alarms(ctx context.Context, call *call) ([]kv.Alarm, error) {
	var j kvjson.Alarms
	if err := c.doJSON(ctx, call, &j); err != nil {
		return nil, err
	}
	return j.Alarms, nil
}
