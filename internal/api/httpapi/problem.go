package httpapi

import (
	"errors"
	"net/http"
	"runtime/debug"
	"strconv"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// problemError is an error with its own problem document.
type problemError struct{ kvjson.Problem }

func (e problemError) Error() string { return e.Title + ": " + e.Detail }

// problemOf returns the problem document of err, and when to retry.
func problemOf(r *http.Request, err error) (p kvjson.Problem, retryAfterSeconds int) {
	var own problemError
	if errors.As(err, &own) {
		p = own.Problem
	} else {
		kind := kvjson.KindOf(err)
		p, retryAfterSeconds = kind.New(err.Error()), kind.RetryAfterSeconds
	}
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		p.Uncertain = false
	}
	p.Instance = rawPath(r.URL)
	return p, retryAfterSeconds
}

// fail answers with the problem document of err.
func (a *api) fail(rec *recorder, r *http.Request, err error) {
	p, retryAfterSeconds := problemOf(r, err)
	// Probes cause the first error all the time, and the node has logged the second.
	known := errors.Is(err, kv.ErrNotReady) || errors.Is(err, kv.ErrNoSpace)
	if p.Status >= http.StatusInternalServerError && r.Context().Err() == nil && !known {
		a.log.Warn("request failed", "method", r.Method, "path", p.Instance, "err", err)
	}
	if rec.code != 0 {
		return
	}
	header := rec.Header()
	if header[kvjson.Revision] == nil {
		setRevision(header, a.lastSeen(r))
	}
	if p.Status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", challenge(r))
	}
	if retryAfterSeconds > 0 {
		header.Set("Retry-After", strconv.Itoa(retryAfterSeconds))
	}
	answer(rec, r, p.Status, kvjson.ProblemType, p.Indented())
}

// challenge returns the WWW-Authenticate header. For Basic a browser would open its own
// password dialog: pages with one of their own send a header to prevent that.
func challenge(r *http.Request) string {
	if r.Header.Get("X-Requested-With") != "" {
		return `Bearer realm="Miruvor"`
	}
	return `Basic realm="Miruvor", charset="UTF-8"`
}

// recovered responds after a panic. The server continues: the store protects its own
// invariants.
func (a *api) recovered(rec *recorder, r *http.Request, reason any) {
	if reason == http.ErrAbortHandler {
		panic(reason)
	}
	a.log.Error("handler panicked", "method", r.Method, "path", rawPath(r.URL),
		"reason", reason, "stack", string(debug.Stack()))
	a.fail(rec, r, errors.New("the handler panicked"))
}
