package httpapi

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/lazy"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/sched"
	"github.com/miruvor/miruvor/internal/timeline"
)

// revisionAt handles GET /v1/revision.
func (a *api) revisionAt(w http.ResponseWriter, r *http.Request) error {
	q := parseQuery(r, "at", "key", "prefix", "start", "end")
	keys := q.keys()
	if q.err != nil {
		return q.err
	}
	at := "now"
	if q.values.Has("at") {
		at = q.values.Get("at")
	}
	m, err := a.moment(w, r, keys, at)
	if err != nil {
		return err
	}
	setRevision(w.Header(), max(a.lastSeen(r), m.RevisionMax))
	return answerLine(w, r, http.StatusOK, m)
}

// lostPlus matches the offset of a time whose + was not escaped in a query.
var lostPlus = lazy.Regexp(`(:\d\d(?:\.\d+)?) (\d\d:?\d\d)$`)

func parseAt(text string, now time.Time) (time.Time, error) {
	t, err := notation.Time(lostPlus().ReplaceAllString(text, "$1+$2"), now)
	if err != nil {
		return t, kv.Invalid("at is %q, %v", text, err)
	}
	return t, nil
}

// moment returns the revision at a time, and names it and its precision in the response's header.
func (a *api) moment(
	w http.ResponseWriter, r *http.Request, keys kv.Range, text string,
) (timeline.Moment, error) {
	if a.inspector == nil {
		return timeline.Moment{}, noRoute(w, r)
	}
	now := sched.Now(a.inspector.Cluster).UTC()
	t, err := parseAt(text, now)
	if err != nil {
		return timeline.Moment{}, err
	}
	m, err := a.inspector.RevisionAt(r.Context(), keys, t, now)
	if err == nil {
		w.Header().Set(kvjson.AtRevision, strconv.FormatInt(int64(m.Revision), 10))
		w.Header().Set(kvjson.AtPrecision, strconv.FormatFloat(m.PrecisionSeconds, 'f', -1, 64))
	}
	return m, err
}

// orAt lets a route take the parameter at in place of revision. handle gets the revision of that
// time plus offset.
func (a *api) orAt(offset kv.Revision, handle handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if !strings.Contains(r.URL.RawQuery, "at=") {
			return handle(w, r)
		}
		values, err := url.ParseQuery(r.URL.RawQuery)
		switch {
		case err != nil || !values.Has("at"):
			return handle(w, r)
		case len(values["at"]) > 1 || values.Has("revision") || values.Has("cursor"):
			return kv.Invalid("at excludes revision, cursor and a second at")
		case offset > 0 && r.Header[lastEventID] != nil:
			// A watch resumes. A relative time has moved on, and would skip events.
		default:
			keys := (&query{values: values}).keys() // handle reports what is wrong with them
			if strings.HasPrefix(r.URL.Path, keyRoute) {
				key, _ := a.keyOf(r)
				keys = kv.PointRange(key)
			}
			m, err := a.moment(w, r, keys, values.Get("at"))
			if err != nil {
				return err
			}
			values.Set("revision", strconv.FormatInt(int64(m.Revision+offset), 10))
		}
		values.Del("at")
		r = r.Clone(r.Context())
		r.URL.RawQuery = values.Encode()
		return handle(w, r)
	}
}
