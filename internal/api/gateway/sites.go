package gateway

import (
	"net/http"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// The headers of the HTTP API that a page may send, and read.
var (
	allowedHeaders = strings.Join([]string{
		"accept, content-type, authorization, if-match, if-none-match, last-event-id, range",
		"x-requested-with", kvjson.Timeout, kvjson.TenantHeader,
	}, ", ")
	exposedHeaders = strings.Join([]string{
		"ETag, Location, Retry-After, Content-Range", kvjson.Revision, kvjson.CreateRevision,
		kvjson.Version, kvjson.Lease, kvjson.PrevRevision, kvjson.Watch, kvjson.AtRevision,
		kvjson.AtPrecision,
	}, ", ")
)

// allowOrigin reports whether a page of another site may make a call. It then lets the page read
// the response.
func (g *Gateway) allowOrigin(w http.ResponseWriter, r *http.Request) bool {
	origin, path := r.Header.Get("Origin"), currentPath(r.URL.Path)
	isIn := func(list []string) bool {
		return slices.Contains(list, origin) || slices.Contains(list, "*")
	}
	isEtcds := strings.HasPrefix(path, servicesPath) || g.probes[path] != nil
	mayCallOwn := isIn(g.apiOrigins) && (isEtcds || strings.HasPrefix(path, "/v1/"))
	if origin == "" || !mayCallOwn && !(isEtcds && isIn(g.origins)) {
		return false
	}
	header := w.Header()
	header.Set("Access-Control-Allow-Origin", origin)
	header.Add("Vary", "Origin")
	if isEtcds {
		header.Set("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
		header.Set("Access-Control-Allow-Headers", "accept, content-type, authorization")
		return true
	}
	header.Set("Access-Control-Allow-Methods", "GET, HEAD, POST, PUT, PATCH, DELETE")
	header.Set("Access-Control-Allow-Headers", allowedHeaders)
	header.Set("Access-Control-Expose-Headers", exposedHeaders)
	return true
}

// OnlyHosts refuses requests without TLS that name another host than these, as etcd's
// --host-whitelist does. An empty list, or one with *, allows all.
func OnlyHosts(hosts []string, next http.Handler) http.Handler {
	if len(hosts) == 0 || slices.Contains(hosts, "*") {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isNamed := func(host string) bool { return strings.EqualFold(host, hostOf(r.Host)) }
		if certs.Scheme(r.Context()) == "http" && !slices.ContainsFunc(hosts, isNamed) {
			http.Error(w, "the host of the request is not in --host-whitelist",
				http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}
