package gateway

import (
	"net/http"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/net/certs"
)

// allowOrigin reports whether a page of Options.Origins calls etcd's API. It then lets the page
// read the response.
func (g *Gateway) allowOrigin(w http.ResponseWriter, r *http.Request) bool {
	origin, path := r.Header.Get("Origin"), currentPath(r.URL.Path)
	isListed := slices.Contains(g.origins, origin) || slices.Contains(g.origins, "*")
	if origin == "" || !isListed ||
		!strings.HasPrefix(path, servicesPath) && g.probes[path] == nil {
		return false
	}
	header := w.Header()
	header.Set("Access-Control-Allow-Origin", origin)
	header.Set("Access-Control-Allow-Methods", "POST, GET, OPTIONS, PUT, DELETE")
	header.Set("Access-Control-Allow-Headers", "accept, content-type, authorization")
	header.Add("Vary", "Origin")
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
