package httpapi

import (
	"cmp"
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/inspect"
)

// The bounds of reports.
const (
	reportRowsDefault = 20
	usageRowsDefault  = 100
	reportRowsMax     = 10_000
	usageDepthMax     = 100
)

// rows returns the limit of a report.
func (q *query) rows(byDefault int) int {
	return cmp.Or(int(q.number("limit", reportRowsMax)), byDefault)
}

// diskUsage handles GET /v1/du.
func (a *api) diskUsage(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "prefix", "depth", "separator", "limit")
	req := inspect.UsageRequest{
		Prefix: q.bytes("prefix"), Separator: []byte("/"), Depth: 1,
		Limit: q.rows(usageRowsDefault),
	}
	if q.values.Has("depth") {
		req.Depth = int(q.number("depth", usageDepthMax))
	}
	if q.values.Has("separator") {
		req.Separator = q.bytes("separator")
	}
	if q.err != nil {
		return q.err
	}
	return a.runJob(w, r, func(ctx context.Context, p *inspect.Progress) (jobReport, error) {
		return a.inspector.Usage(ctx, req, p)
	})
}

// history handles GET /v1/history.
func (a *api) history(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "key", "prefix", "start", "end", "revision", "limit", "deletes")
	req := inspect.HistoryRequest{
		Keys: q.keys(), Newest: q.revision("revision"), Limit: q.rows(reportRowsDefault),
		Deletes: q.flag("deletes"),
	}
	if q.err != nil {
		return q.err
	}
	return a.runJob(w, r, func(ctx context.Context, p *inspect.Progress) (jobReport, error) {
		if req.Keys.IsPoint() {
			if err := a.ledger.AwaitAnswer(r.Context(), inspect.KeyHistoryMemory); err != nil {
				return nil, err
			}
		}
		return a.inspector.History(ctx, req, p)
	})
}
