// Package httpapi serves a kv.Store over HTTP: routes, headers and status codes.
//
// It owns no data and no JSON form (see kvjson); it turns a request into one call of
// the store, and the result into one response:
//
//	request → router → route's handler → kv.Store
//	                        ↓ error
//	                     problem document
//
// Invariants:
//
//  1. A key is never rewritten or redirected: it is the escaped path after the route's
//     prefix, percent-decoded once. Hence our own router: http.ServeMux cleans paths.
//  2. A request has no effect unless it is fully understood. An unknown query parameter
//     or field is refused with a problem that names it.
//  3. Every response carries Miruvor-Revision. If the store returned none, it is the
//     highest revision that this API has served.
//  4. Memory is bounded: requests in flight by limiters, bodies by Limits, JSON responses
//     and NDJSON streams by a page, and a watch by the keys of a revision.
//     Each also has a timeout.
//  5. No cache may store a response. It depends on the caller, whom a client certificate names
//     without any header, and tenants have the same revisions and ETags.
//
// docs/reference/http-api.md describes the API for users, openapi.json for programs.
package httpapi

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/online"
	"github.com/miruvor/miruvor/internal/inspect"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
	"github.com/miruvor/miruvor/internal/node/eventlog"
	"github.com/miruvor/miruvor/internal/node/samples"
)

const (
	// requestTimeoutDefault bounds a call of the store.
	requestTimeoutDefault = 5 * time.Second
	watchHeartbeatDefault = 15 * time.Second
)

// Options configure New. The zero Options are usable.
type Options struct {
	// Logger gets errors on the server's side. Nil discards them.
	Logger *slog.Logger
	// Registry has the metrics for /metrics, and gets those of requests. Nil makes a
	// new one.
	Registry *prometheus.Registry
	// RequestTimeout bounds every call of the store except watches. In a stream it
	// applies to each page; 0 is 5 s.
	RequestTimeout time.Duration
	// Ledger is the node's; nil makes a new one.
	Ledger *admission.Ledger
	// Maintainer has the alarms. If nil, they have no routes.
	Maintainer kv.Maintainer
	// Nodes adds and removes nodes. If nil, there are no routes for that.
	Nodes kv.NodeAdmin
	// Promoter and Followers are nil for a store that is no cluster.
	Promoter  Promoter
	Followers Followers
	// RefreshMap updates the node list in the store's Status. It may be nil if that is
	// always current.
	RefreshMap func(context.Context) error
	// Users are the users and roles by which the store checks calls, nil if there are
	// none.
	Users *auth.Keeper
	// Meter is that of Users. If nil, there are no routes for its reports.
	Meter *meter.Meter
	// Samples has the last hour of all nodes. If nil, there is no route for it.
	Samples *samples.History
	// Events has the events of the cluster. If nil, there is no route for them.
	Events *eventlog.Log
	// Versions serves du, history, undo and revisions by time. If nil, their routes are not found.
	Versions inspect.Cluster
	// Backups needs Users and Versions. If nil, it has no routes.
	Backups *online.Service
	// Compare needs Users and Versions. If nil, its route is not found.
	Compare Comparer
	// Limits bound keys and bodies before the store sees them; zero is
	// kv.DefaultLimits. They should be the store's.
	Limits kv.Limits
	// WatchHeartbeat is the heartbeat interval of an idle watch; 0 means 15 s.
	WatchHeartbeat time.Duration
	// Profiles serves /debug/pprof/ to root, unless it is nil.
	Profiles http.Handler
}

// api is the handler that New returns. It serves keys and leases itself; the other
// resources have types of their own: watchAPI, clusterAPI, userAPI and tenantAPI.
type api struct {
	promoter  Promoter
	followers Followers
	comparer  Comparer
	store     kv.Store
	log       *slog.Logger
	// users is nil without authentication.
	users *auth.Keeper
	meter *meter.Meter
	// inspector is nil without Options.Versions.
	inspector *inspect.Inspector
	ledger    *admission.Ledger

	limits   kv.Limits
	limiters limiters
	router   *router
	metrics  *metrics
	// seen is the highest revision of all responses.
	seen kv.Highest
	// timeout bounds a call of the store, heartbeat the silence of a watch.
	timeout, heartbeat time.Duration
	// draining ends when the server shuts down, which calls drain.
	draining context.Context
	drain    context.CancelFunc
}

// New returns the API of store. It is safe for concurrent use. No handler before it may
// clean or decode paths: that changes keys.
func New(store kv.Store, opts Options) http.Handler {
	opts.Logger = cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	if opts.Registry == nil {
		opts.Registry = prometheus.NewRegistry()
	}
	opts.RequestTimeout = cmp.Or(opts.RequestTimeout, requestTimeoutDefault)
	opts.WatchHeartbeat = cmp.Or(opts.WatchHeartbeat, watchHeartbeatDefault)
	opts.Limits = cmp.Or(opts.Limits, kv.DefaultLimits)
	a := &api{
		promoter: opts.Promoter, followers: opts.Followers, comparer: opts.Compare,
		store: &timedStore{store, opts.RequestTimeout},
		log:   opts.Logger,

		users:   opts.Users,
		meter:   opts.Meter,
		limits:  opts.Limits,
		metrics: newMetrics(opts.Registry),

		timeout:   opts.RequestTimeout,
		heartbeat: opts.WatchHeartbeat,
	}
	if opts.Versions != nil {
		a.inspector = &inspect.Inspector{
			Cluster: opts.Versions, Store: a.store, Users: opts.Users, Limits: opts.Limits,
		}
	}
	a.draining, a.drain = context.WithCancel(context.Background())
	if a.ledger = opts.Ledger; a.ledger == nil {
		a.ledger = admission.NewLedger(admission.Config{RequestTimeout: opts.RequestTimeout})
	}
	a.limiters.reads, a.limiters.writes = a.ledger.PortLimiters()
	opts.Registry.MustRegister(admission.NewCollector("http", a.limiters.reads, a.limiters.writes))
	a.router = newRouter(a.routes(opts))
	return a
}

// ServeHTTP implements http.Handler.
func (a *api) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	begin := time.Now()
	rec := &recorder{ResponseWriter: w}
	w.Header()["Cache-Control"] = noStore
	r = withCredentials(r, a.users)
	route, handle := a.router.find(r)
	r.Pattern = route
	defer func() {
		if reason := recover(); reason != nil {
			a.recovered(rec, r, reason)
		}
		a.metrics.observe(route, r.Method, rec.code, rec.took(route, begin))
	}()
	if r.Method == http.MethodOptions {
		setRevision(w.Header(), a.lastSeen(r))
	}
	err := cmp.Or(claimConn(w, r), refuseConditions(route, r))
	if err == nil {
		err = handle(rec, r)
	}
	if err != nil {
		a.fail(rec, r, err)
	}
}

// recorder remembers the status code of a response.
type recorder struct {
	http.ResponseWriter
	// code is 0 until the header is written, at headerAt.
	code     int
	headerAt time.Time
}

// took returns the request's latency. For a watch, whose duration is up to the client,
// that is the time to the response header.
func (rec *recorder) took(route string, begin time.Time) time.Duration {
	if route == watchRoute {
		return rec.headerAt.Sub(begin)
	}
	return time.Since(begin)
}

// WriteHeader implements http.ResponseWriter.
func (rec *recorder) WriteHeader(code int) {
	if rec.code == 0 {
		rec.code, rec.headerAt = code, time.Now()
	}
	rec.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (rec *recorder) Write(b []byte) (int, error) {
	if rec.code == 0 {
		rec.WriteHeader(http.StatusOK)
	}
	return rec.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController find the inner writer.
func (rec *recorder) Unwrap() http.ResponseWriter { return rec.ResponseWriter }
