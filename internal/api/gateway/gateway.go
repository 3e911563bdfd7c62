// Package gateway serves etcd's HTTP endpoints: the gRPC services as JSON under /v3/, and
// the version and health routes.
//
// It has no logic of its own: the routes come from etcd's protos, and each request is a call of a
// handler of the port's gRPC server. Other paths go to Options.Next. On every path, cross-site
// browser requests are rejected first (see browserPolicy).
//
//	            ┌ /v3/… → call → grpcserver.Server.Call → etcdapi
//	http.Server ┼ /version, /health, /livez, /readyz → kv.Store, kv.Maintainer
//	            └ all else → Options.Next
//
// Invariants:
//
//  1. Requests reach Next unmodified, because their paths contain keys.
//  2. The JSON is etcd's: field names as in the protos, 64-bit numbers as strings, bytes
//     in base64, defaults omitted. camelCase names are accepted and unknown ones ignored.
//  3. The size limit applies to each message, not to a stream as a whole. Streaming and
//     blocking calls are exempt from the server's request deadlines.
//  4. The JSON of a response is written as it is made, and is never in memory as a whole.
//
// Source: etcd's documentation of its gateway (etcd.io/docs/v3.6/dev-guide).
package gateway

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/grpcserver"
)

const (
	requestTimeoutDefault = 5 * time.Second
	// messageOverheadBytes is a message's allowance on top of its keys and values.
	messageOverheadBytes = 512 << 10
)

// Options configure New. Server, Store, Maintainer and Next are needed.
type Options struct {
	// Server has etcd's services.
	Server     *grpcserver.Server
	Store      kv.Store
	Maintainer kv.Maintainer
	// Next gets the requests that are not etcd's.
	Next http.Handler
	// NoServices answers calls under /v3/ with 404. The health checks stay.
	NoServices bool
	// Opened, if not nil, blocks calls under /v3/ until it is closed.
	Opened <-chan struct{}
	// RequestTimeout limits a health check; 0 means 5 s.
	RequestTimeout time.Duration
	// HasName, if not nil, reports whether a host name in lower case is the node's. Browsers may
	// use those, and the names in the hosts file.
	HasName func(string) bool
	// Origins are other sites whose pages may call etcd's API; those of APIOrigins may also call
	// /v1.
	Origins, APIOrigins []string
	// Limits bound the JSON of a message; zero is kv.DefaultLimits.
	Limits kv.Limits
	// Registry, if not nil, gets the metrics of health checks.
	Registry prometheus.Registerer
	// ClaimConn, if not nil, gives a request under /v3/ its account, or refuses its connection.
	ClaimConn func(*http.Request) (*http.Request, error)
	// Ledger is the node's; nil makes a new one.
	Ledger *admission.Ledger
}

// Gateway is the handler that New returns. Close it after the last request.
type Gateway struct {
	memory        memory
	next          http.Handler
	browserPolicy *browserPolicy
	origins       []string
	apiOrigins    []string
	// services are the routes below /v3/, probes the others.
	services   *websockets
	probes     map[string]http.Handler
	opened     <-chan struct{}
	claimConn  func(*http.Request) (*http.Request, error)
	noServices bool
}

// New makes the gateway.
func New(opts Options) (*Gateway, error) {
	opts.RequestTimeout = cmp.Or(opts.RequestTimeout, requestTimeoutDefault)
	opts.Limits = cmp.Or(opts.Limits, kv.DefaultLimits)
	if opts.Ledger == nil {
		opts.Ledger = admission.NewLedger(admission.Config{})
	}
	services, err := newServices(&opts)
	if err != nil {
		return nil, err
	}
	return &Gateway{
		next: opts.Next, browserPolicy: &browserPolicy{hasName: opts.HasName}, services: services,
		probes: newProbes(&opts), opened: opts.Opened, origins: opts.Origins,
		claimConn: opts.ClaimConn, noServices: opts.NoServices, memory: memory{opts.Ledger},
		apiOrigins: opts.APIOrigins,
	}, nil
}

// Close ends the websockets, which an http.Server does not, and waits for their handlers.
func (g *Gateway) Close() { g.services.close() }

// ServeHTTP implements http.Handler.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header()["X-Content-Type-Options"] = noSniff
	w.Header()["Cache-Control"] = noStore
	size := headerBytes(r)
	if size > keptHeaderBytes && r.ContentLength != 0 {
		w.Header().Set("Connection", "close")
		defer skipRestOfBody(w)
	}
	if g.allowOrigin(w, r) {
		if r.Method == http.MethodOptions {
			return
		}
	} else if why := g.browserPolicy.refusal(r); why != "" {
		refusePage(w, r, why)
		return
	}
	if !g.memory.holdHeader(w, r, size) {
		return
	}
	path := currentPath(r.URL.Path)
	if strings.HasPrefix(path, servicesPath) {
		if g.noServices {
			http.Error(w, "the JSON API is off: --enable-grpc-gateway=false", http.StatusNotFound)
			return
		}
		g.serveService(w, r, path)
		return
	}
	if probe, ok := g.probes[path]; ok {
		probe.ServeHTTP(w, r)
		return
	}
	g.next.ServeHTTP(w, r)
}

// noSniff stops browsers from treating a response as a script, and noStore stops caches from
// keeping it. Both are read-only.
var noSniff, noStore = []string{"nosniff"}, []string{"no-store"}

const servicesPath = "/v3/"

// currentPath maps the legacy prefixes /v3alpha/ and /v3beta/ to /v3/.
func currentPath(path string) string {
	for _, former := range []string{"/v3beta/", "/v3alpha/"} {
		if rest, ok := strings.CutPrefix(path, former); ok {
			return servicesPath + rest
		}
	}
	return path
}

// serveService serves a request under /v3/.
func (g *Gateway) serveService(w http.ResponseWriter, r *http.Request, path string) {
	if !g.awaitOpen(r.Context()) {
		return
	}
	if r = g.admitConn(w, r); r == nil {
		return
	}
	if path != r.URL.Path {
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = path, ""
	}
	if isLongRunning(path) {
		clearDeadlines(w)
	}
	g.services.ServeHTTP(w, r)
}

// admitConn returns the request to pass on, or answers it and returns nil.
func (g *Gateway) admitConn(w http.ResponseWriter, r *http.Request) *http.Request {
	if g.claimConn == nil {
		return r
	}
	r, err := g.claimConn(r)
	if err != nil {
		refuseAsTooMany(w, err)
		return nil
	}
	return r
}

func refuseAsTooMany(w http.ResponseWriter, err error) {
	w.Header().Set("Connection", "close")
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusTooManyRequests)
	refusal := map[string]any{"code": codes.ResourceExhausted, "message": err.Error()}
	_ = json.NewEncoder(w).Encode(refusal)
}

// awaitOpen waits for Options.Opened. It returns false if ctx ends first.
func (g *Gateway) awaitOpen(ctx context.Context) bool {
	if g.opened == nil {
		return true
	}
	select {
	case <-g.opened:
		return true
	case <-ctx.Done():
		return false
	}
}

// clearDeadlines removes a request's deadlines and enables full duplex. If the server supports
// neither, its usual limits apply.
func clearDeadlines(w http.ResponseWriter) {
	control := http.NewResponseController(w)
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(time.Time{})
	_ = control.EnableFullDuplex()
}

func isLongRunning(path string) bool { return longRunning[strings.TrimPrefix(path, servicesPath)] }

// longRunning lists the streaming and blocking calls.
var longRunning = map[string]bool{
	"watch":                true,
	"lease/keepalive":      true,
	"maintenance/snapshot": true,
	"election/observe":     true,
	"election/campaign":    true,
	"lock/lock":            true,
}
