package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// handler answers a request, or returns an error before it has written anything. The
// error becomes a problem document.
type handler func(w http.ResponseWriter, r *http.Request) error

// route is a path with its methods.
type route struct {
	// pattern is the path. Between the first "{" and the last "}" the handler parses
	// it; only an {id} has no "/". A pattern that ends in "/" matches everything below
	// it. The first pattern that matches counts.
	pattern string
	scope   scope
	methods []method
}

// method is a method of a route, with its handler.
type method struct {
	name   string
	handle handler
}

// routes returns all routes of the API.
func (a *api) routes(opts Options) []route {
	watches := &watchAPI{api: a}
	routes := []route{
		{"/v1/kv", inTenant, []method{
			{"GET", a.orAt(0, a.reading(a.listKeys))}, {"DELETE", a.writing(a.deleteKeys)},
		}},
		{keyRoute + "{key}", inTenant, []method{
			{"GET", a.orAt(0, a.reading(a.getKey))},
			{"HEAD", a.orAt(0, a.reading(a.getKey))},
			{"PUT", a.writing(a.putKey)},
			{"DELETE", a.writing(a.deleteKey)},
		}},
		{"/v1/folders", inTenant, []method{{"GET", a.reading(a.counted(a.listFolder))}}},
		{txnRoute, inTenant, []method{{"POST", a.writing(a.txn)}}},
		{watchRoute, inTenant, []method{{"GET", a.orAt(1, watches.watch)}}},
		{watchRoute + "/{name}" + progressSuffix, inTenant, []method{
			{"POST", watches.askProgress},
		}},
		{"/v1/leases", inTenant, []method{
			{"GET", a.listLeases}, {"POST", a.writing(a.grantLease)},
		}},
		{leaseRoute + "{id}" + keepAliveSuffix, inTenant, []method{{"POST", a.keepAlive}}},
		{leaseRoute + "{id}", inTenant, []method{{"GET", a.getLease}, {"DELETE", a.revokeLease}}},
		{"/v1/promote", inTenant, []method{{"POST", a.promoteCluster}}},
		{"/v1/compact", inTenant, []method{{"POST", a.compact}}},
		{"/v1/compare", ofCluster, []method{{"POST", a.compareReplicas}}},
		{"/v1/revision", inTenant, []method{{"GET", a.revisionAt}, {"POST", a.bumpRevision}}},
		{"/v1/du", inTenant, []method{{"GET", a.diskUsage}}},
		{"/v1/history", inTenant, []method{{"GET", a.orAt(0, a.history)}}},
		{"/v1/undo", inTenant, []method{{"GET", a.undo}, {"POST", a.undo}}},
		{"/v1/undo/writes", inTenant, []method{{"GET", a.undoWrites}, {"POST", a.addUndoWrites}}},
		{"/v1/status", inTenant, []method{{"GET", a.sized(a.status)}}},

		{"/", anyTenant, []method{{"GET", a.index}}},
		{readRoute + "{key}", inTenant, []method{{"GET", a.reading(a.originalRead)}}},
		{writeRoute + "{key}/{value}", inTenant, []method{{"POST", a.writing(a.originalWrite)}}},
		{updateRoute + "{key}/{value}", inTenant, []method{{"PUT", a.writing(a.originalUpdate)}}},
		{deleteRoute + "{key}", inTenant, []method{{"DELETE", a.writing(a.originalDelete)}}},

		{"/metrics", ofCluster, []method{{"GET", a.metricsHandler(opts.Registry)}}},
		{"/openapi.json", anyTenant, []method{{"GET", a.openAPI}}},
	}
	return append(routes, a.optionalRoutes(opts)...)
}

// optionalRoutes returns the routes that need a part of the options.
func (a *api) optionalRoutes(opts Options) (routes []route) {
	cluster := &clusterAPI{
		api: a, maintainer: opts.Maintainer, nodes: opts.Nodes, refreshMap: opts.RefreshMap,
	}
	if opts.Maintainer != nil {
		routes = append(routes, route{"/v1/alarms", inTenant, []method{
			{"GET", a.sized(cluster.listAlarms)}, {"DELETE", cluster.clearAlarms},
		}}, route{"/v1/cluster", inTenant, []method{{"GET", a.sized(cluster.cluster)}}})
	}
	if opts.Nodes != nil {
		routes = append(routes, cluster.nodeRoutes()...)
	}
	if opts.Users != nil {
		routes = append(routes, (&userAPI{a}).userRoutes()...)
		routes = append(routes, (&tenantAPI{a}).tenantRoutes()...)
	}
	if opts.Backups != nil {
		routes = append(routes, (&backupAPI{a, opts.Backups}).backupRoutes()...)
	}
	if opts.Meter != nil {
		routes = append(routes, route{"/v1/slow", inTenant, []method{{"GET", a.sized(a.slow)}}},
			route{"/v1/top", inTenant, []method{{"GET", a.sized(a.top)}}})
	}
	if opts.Samples != nil {
		routes = append(routes, route{"/v1/samples", ofCluster, []method{
			{"GET", a.sized(a.listSamples(opts.Samples))},
		}})
	}
	if opts.Events != nil {
		routes = append(routes,
			route{"/v1/events", ofCluster, []method{{"GET", a.sized(a.listEvents(opts.Events))}}})
	}
	if opts.Profiles != nil {
		routes = append(routes, route{pprofRoute, ofCluster, []method{
			{"GET", a.profile(opts.Profiles)},
		}})
	}
	return routes
}

// router finds the route of a path as the client has written it.
type router struct {
	exact map[string]*route
	// open are the routes with a variable part.
	open []openRoute
}

type openRoute struct {
	prefix, suffix string
	// segment means that the variable part has no "/".
	segment bool
	*route
}

func (o *openRoute) fits(path string) bool {
	if len(path) < len(o.prefix)+len(o.suffix) ||
		!strings.HasPrefix(path, o.prefix) || !strings.HasSuffix(path, o.suffix) {
		return false
	}
	between := path[len(o.prefix) : len(path)-len(o.suffix)]
	return !o.segment || !strings.Contains(between, "/")
}

func newRouter(routes []route) *router {
	rt := &router{exact: map[string]*route{}}
	for i := range routes {
		pattern := routes[i].pattern
		prefix, _, isOpen := strings.Cut(pattern, "{")
		if isOpen || (len(pattern) > 1 && strings.HasSuffix(pattern, "/")) {
			suffix := pattern[strings.LastIndexByte(pattern, '}')+1:]
			if !isOpen {
				suffix = ""
			}
			segment := strings.Contains(pattern, "{id}")
			rt.open = append(rt.open, openRoute{prefix, suffix, segment, &routes[i]})
		} else {
			rt.exact[pattern] = &routes[i]
		}
	}
	return rt
}

// find returns the route's pattern and the handler for r. If there is no route, the
// pattern is empty, and the handler answers with an error.
func (rt *router) find(r *http.Request) (pattern string, handle handler) {
	path := rawPath(r.URL)
	found := rt.exact[path]
	if found == nil && path != keyRoute {
		found = rt.exact[strings.TrimSuffix(path, "/")]
	}
	for i := range rt.open {
		if found == nil && rt.open[i].fits(path) {
			found = rt.open[i].route
		}
	}
	if found == nil {
		return "", noRoute
	}
	for _, m := range found.methods {
		if m.name == r.Method || (m.name == http.MethodGet && r.Method == http.MethodHead) {
			if err := found.scope.check(r); err != nil {
				return found.pattern, func(http.ResponseWriter, *http.Request) error { return err }
			}
			return found.pattern, m.handle
		}
	}
	if r.Method == http.MethodOptions {
		return found.pattern, found.serveOptions
	}
	return found.pattern, found.noMethod
}

// rawPath returns the path with the escapes that the client has written.
// URL.EscapedPath would replace some of them.
func rawPath(u *url.URL) string {
	if u.RawPath != "" {
		return u.RawPath
	}
	return u.EscapedPath()
}

func noRoute(_ http.ResponseWriter, r *http.Request) error {
	return problemError{kvjson.RouteNotFound.New("see /openapi.json for those there are")}
}

func (rt *route) noMethod(w http.ResponseWriter, _ *http.Request) error {
	allowed := rt.allowed()
	w.Header().Set("Allow", strings.Join(append(allowed, http.MethodOptions), ", "))
	return problemError{kvjson.MethodNotAllowed.New(
		rt.pattern + " has " + strings.Join(allowed, ", "))}
}

// serveOptions answers OPTIONS with the methods of the route.
func (rt *route) serveOptions(w http.ResponseWriter, _ *http.Request) error {
	w.Header().Set("Allow", strings.Join(append(rt.allowed(), http.MethodOptions), ", "))
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// allowed lists the methods of a route. OPTIONS is not among them: all routes have it.
func (rt *route) allowed() []string {
	var allowed []string
	for _, m := range rt.methods {
		allowed = append(allowed, m.name)
		if m.name == http.MethodGet {
			allowed = append(allowed, http.MethodHead)
		}
	}
	slices.Sort(allowed)
	return slices.Compact(allowed)
}
