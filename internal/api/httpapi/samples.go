package httpapi

import (
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/node/samples"
)

// unixTimeMax is the end of the year 9999.
const unixTimeMax = 253402300799

// listSamples returns the handler of GET /v1/samples. Samples have no keys, but the traffic of all
// tenants.
func (a *api) listSamples(history *samples.History) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		q := parseQuery(r, "after")
		after := q.number("after", unixTimeMax)
		if q.err != nil {
			return q.err
		}
		if a.users != nil {
			ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
			defer cancel()
			if _, err := a.users.Viewer(ctx, "Samples"); err != nil {
				return err
			}
			if err := a.users.RequireOutsider(ctx, "see the load of nodes"); err != nil {
				return err
			}
		}
		setRevision(w.Header(), a.lastSeen(r))
		return answerLine(w, r, http.StatusOK, history.Report(r.Context(), after))
	}
}
