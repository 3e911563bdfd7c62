package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/meter"
)

const sinceMax = 365 * 24 * time.Hour

// slow handles GET /v1/slow.
func (a *api) slow(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "limit", "since")
	asked := meter.SlowQuery{
		Limit: int(q.number("limit", meter.SlowLimitMax)),
		Since: q.duration("since", 0, sinceMax),
	}
	if q.err != nil {
		return q.err
	}
	viewer, err := a.users.Viewer(r.Context(), "Slow")
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.meter.Revision(viewer.Tenant))
	return answerJSON(w, r, a.meter.Slow(r.Context(), viewer, asked))
}

// top handles GET /v1/top.
func (a *api) top(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "limit", "window", "sort")
	asked := meter.TopQuery{
		Limit:  int(q.number("limit", meter.TopLimitMax)),
		Window: q.duration("window", 0, meter.WindowMax),
		Sort:   q.values.Get("sort"),
	}
	if asked.Sort != "" && !slices.Contains(meter.TopOrders, asked.Sort) {
		q.fail("sort is %q, it must be one of %s", asked.Sort, strings.Join(meter.TopOrders, ", "))
	}
	if q.err != nil {
		return q.err
	}
	viewer, err := a.users.Viewer(r.Context(), "Top")
	if err != nil {
		return err
	}
	setRevision(w.Header(), a.meter.Revision(viewer.Tenant))
	return answerJSON(w, r, a.meter.Top(r.Context(), viewer, asked))
}
