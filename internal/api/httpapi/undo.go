package httpapi

import (
	"context"
	"net/http"

	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// undo handles POST /v1/undo, and GET, which is its preview.
func (a *api) undo(w http.ResponseWriter, r *http.Request) (err error) {
	q := parseQuery(r, "revision", "first", "last", "since", "until", "key", "prefix", "start",
		"end", matchParameter, "limit", "drop_leases")
	req := inspect.UndoRequest{
		Keys: q.keys(), Revision: q.revision("revision"), DryRun: r.Method != http.MethodPost,
		DropLeases: q.flag("drop_leases"), Limit: q.rows(reportRowsDefault),
	}
	first, last := q.revision("first"), q.revision("last")
	has := q.values.Has
	isSpan := has("first") || has("last") || has("since") || has("until")
	switch {
	case q.err != nil:
		return q.err
	case r.ContentLength != 0:
		return kv.Invalid("an undo has no body: write /v1/undo?revision=7, and GET for a preview")
	case req.Revision == 0 && first == 0 && !has("since"):
		return kv.Invalid("revision is missing, it is the one to undo; /v1/history lists them")
	case isSpan && has("revision"), has("first") && has("since"), has("last") && has("until"):
		return kv.Invalid("give revision alone, or a span: first or since, and last or until")
	}
	req.Match, err = inspect.ParsePatterns(q.values[matchParameter])
	if isSpan && err == nil {
		req.Revision, req.Last, err = a.span(w, r, q, req.Range(), first, last)
	}
	if err != nil {
		return err
	}
	return a.runJob(w, r, func(ctx context.Context, p *inspect.Progress) (jobReport, error) {
		return a.inspector.Undo(ctx, req, p)
	})
}

// span returns the first and the last revision of a query, which may name either by a time.
func (a *api) span(
	w http.ResponseWriter, r *http.Request, q *query, keys kv.Range, first, last kv.Revision,
) (_, _ kv.Revision, _ error) {
	switch {
	case q.values.Has("until"):
		m, err := a.moment(w, r, keys, q.values.Get("until"))
		if last = m.Revision; err != nil {
			return 0, 0, err
		}
	case !q.values.Has("last"):
		last = kv.RevisionMax
	}
	if q.values.Has("since") {
		m, err := a.moment(w, r, keys, q.values.Get("since"))
		if first = m.Revision + 1; err != nil {
			return 0, 0, err
		}
	}
	if last < first {
		return 0, 0, kv.Invalid("the span is empty: it begins with revision %d, and ends with %d",
			int64(first), int64(last))
	}
	return first, last, nil
}

// undoWrites handles GET /v1/undo/writes.
func (a *api) undoWrites(w http.ResponseWriter, r *http.Request) error {
	log, err := a.undoLog(w, r)
	if err != nil {
		return err
	}
	list, err := log.UndoWrites(r.Context())
	if err != nil {
		return err
	}
	return answerLine(w, r, http.StatusOK, kvjson.UndoWrites{Writes: list})
}

// addUndoWrites handles POST /v1/undo/writes.
func (a *api) addUndoWrites(w http.ResponseWriter, r *http.Request) error {
	log, err := a.undoLog(w, r)
	var j kvjson.UndoWrites
	if err == nil {
		err = readJSON(w, r, &j)
	}
	if err == nil {
		err = log.AddUndoWrites(r.Context(), j.Writes)
	}
	if err == nil {
		w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (a *api) undoLog(w http.ResponseWriter, r *http.Request) (inspect.UndoLog, error) {
	if a.inspector == nil {
		return nil, noRoute(w, r)
	}
	if q := parseQuery(r); q.err != nil {
		return nil, q.err
	}
	return a.inspector.UndoLog(r.Context())
}
