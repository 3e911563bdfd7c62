package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/miruvor/miruvor/internal/node/eventlog"
	"github.com/miruvor/miruvor/internal/notation"
)

// listEvents returns the handler of GET /v1/events.
func (a *api) listEvents(events *eventlog.Log) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		asked, err := parseEventQuery(r)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(r.Context(), a.timeout)
		defer cancel()
		if a.users != nil {
			viewer, err := a.users.Viewer(ctx, "Events")
			if err != nil {
				return err
			}
			asked.Restricted = viewer.User != ""
		}
		setRevision(w.Header(), a.lastSeen(r))
		return answerLine(w, r, http.StatusOK, events.List(ctx, asked))
	}
}

func parseEventQuery(r *http.Request) (eventlog.Query, error) {
	q := parseQuery(r, "since", "kind", "node", "limit")
	asked := eventlog.Query{
		Kinds: notation.List(q.values.Get("kind")), Node: q.values.Get("node"),
		Limit: int(q.number("limit", eventlog.LimitMax)),
	}
	if text := q.values.Get("since"); text != "" {
		if err := asked.SetSince(text, time.Now().UTC()); err != nil {
			q.fail("since is %q, %v", text, err)
		}
	}
	return asked, cmp.Or(q.err, asked.Check())
}
