package httpapi

import (
	"net/http"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// bumpRevision handles POST /v1/revision.
func (a *api) bumpRevision(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.Bump
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	current, err := a.store.BumpRevision(r.Context(), j.Revision)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, current)
	return answerLine(w, r, http.StatusOK, kvjson.Bump{Revision: current})
}

// compact handles POST /v1/compact.
func (a *api) compact(w http.ResponseWriter, r *http.Request) error {
	var j kvjson.Compact
	if err := readJSON(w, r, &j); err != nil {
		return err
	}
	if j.At != "" {
		if j.Revision != nil {
			return kv.Invalid("at and revision exclude each other")
		}
		m, err := a.moment(w, r, kv.Range{}, j.At)
		if err != nil {
			return err
		}
		j = kvjson.NewCompact(m.Revision)
	}
	oldest, err := j.Decode()
	if err != nil {
		return err
	}
	revision, err := a.store.Compact(r.Context(), oldest)
	if err != nil {
		return err
	}
	a.recordRevision(w, r, revision)
	return answerLine(w, r, http.StatusOK,
		kvjson.Compacted{Revision: revision, Compacted: oldest})
}
