package gateway

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gorilla/websocket"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// browserPolicy protects against cross-site request forgery and DNS rebinding. It admits browser
// requests only from pages loaded from this port, or through a proxy in front of it.
// Otherwise any web page could reach a node on localhost or on the browser's network.
//
//  1. Cross-site requests are recognized by Sec-Fetch-Site or Origin, which pages can't
//     forge. They may not write, open a websocket or embed stored data. Following a link
//     is allowed, since the linking page can't see the response.
//  2. With DNS rebinding, a loaded page points its own name here and becomes same-site.
//     So over loopback, browsers must use one of this machine's names.
//  3. Other clients send none of these headers and are not checked.
type browserPolicy struct {
	protection http.CrossOriginProtection
	// names are the machine's host names, in lower case.
	names []string
}

func newBrowserPolicy(names []string) *browserPolicy {
	p := &browserPolicy{}
	for _, name := range names {
		p.names = append(p.names, strings.ToLower(name))
	}
	return p
}

// refusal returns the reason for rejecting r, or "".
func (p *browserPolicy) refusal(r *http.Request) string {
	origin := cmp.Or(r.Header.Get("Origin"), "another site")
	if origin == "null" {
		origin = "no site, as a file is" // or a frame in a sandbox
	}
	switch {
	case p.isCrossSite(r):
		return fmt.Sprintf("the page is of %s, and only pages of %s://%s itself may do this. "+
			"Send the request from a program, or serve the page and the node from one address, "+
			"by a reverse proxy that passes on the Host header",
			origin, certs.Scheme(r.Context()), r.Host)
	case p.isRebound(r):
		return fmt.Sprintf("the page calls this node %q, which is no name of its machine. If it "+
			"should be one, add it to the hosts file there, or set --advertise-client to it",
			hostOf(r.Host))
	}
	return ""
}

func (p *browserPolicy) isCrossSite(r *http.Request) bool {
	header := r.Header
	if header["Sec-Fetch-Site"] == nil && header["Origin"] == nil {
		return false
	}
	asked := *r
	if websocket.IsWebSocketUpgrade(r) {
		asked.Method = http.MethodPost // it begins as a GET, and may do anything
	}
	if p.protection.Check(&asked) != nil {
		// Pages of other sites can't add this header, proxies do.
		forwarded, _, _ := strings.Cut(header.Get("X-Forwarded-Host"), ",")
		asked.Host = strings.TrimSpace(forwarded)
		if asked.Host == "" || p.protection.Check(&asked) != nil {
			return true
		}
	}
	return header.Get("Sec-Fetch-Site") == "cross-site" && isEmbedded(header)
}

// isEmbedded reports whether a page loads the response as a part of itself, such as an
// image. It could learn whether a key exists.
func isEmbedded(header http.Header) bool {
	switch header.Get("Sec-Fetch-Dest") {
	case "object", "embed":
		return true
	}
	mode := header.Get("Sec-Fetch-Mode")
	return mode != "" && mode != "navigate"
}

// isRebound reports whether a browser came over loopback by a name that is not the
// machine's. Browsers leave out Sec-Fetch-Site where neither TLS nor localhost is in the
// address; with it, or an origin of https, a proxy with TLS passed the request on.
func (p *browserPolicy) isRebound(r *http.Request) bool {
	header := r.Header
	origin := header.Get("Origin")
	byTLS := strings.HasPrefix(origin, "https://") ||
		(origin == "" && header["Sec-Fetch-Site"] != nil)
	return !byTLS && isBrowser(header) && isLoopback(r) && !p.isOwn(r.Context(), hostOf(r.Host))
}

// isBrowser reports whether a browser sent this. A page can change the first two of
// these headers, but not take them away.
func isBrowser(header http.Header) bool {
	return strings.HasPrefix(header.Get("User-Agent"), "Mozilla/") ||
		header["Accept-Language"] != nil || header["Origin"] != nil
}

func isLoopback(r *http.Request) bool {
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && local.IP.IsLoopback()
}

// hostOf is a Host header without its port.
func hostOf(host string) string {
	u := url.URL{Host: host}
	return strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
}

// privateSuffixes are domain suffixes that an attacker can't register, because they are not
// in the public DNS (RFC 6761, RFC 6762 appendix G, RFC 8375).
var privateSuffixes = []string{
	".localhost", ".local", ".internal", ".home.arpa", ".lan", ".home", ".corp", ".intranet",
	".private",
}

// isOwn reports whether a name may belong to this machine.
func (p *browserPolicy) isOwn(ctx context.Context, name string) bool {
	if _, err := netip.ParseAddr(name); err == nil || !strings.Contains(name, ".") {
		return true
	}
	isEnd := func(end string) bool { return strings.HasSuffix(name, end) }
	return slices.ContainsFunc(privateSuffixes, isEnd) || slices.Contains(p.names, name) ||
		isInHostsFile(ctx, name)
}

// isInHostsFile looks name up in the hosts file, using Go's resolver with DNS disabled.
func isInHostsFile(ctx context.Context, name string) bool {
	resolver := net.Resolver{
		PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.ErrUnsupported
		},
	}
	found, err := resolver.LookupHost(ctx, name)
	return err == nil && len(found) > 0
}

// refusePage answers with a problem document that says why.
func refusePage(w http.ResponseWriter, r *http.Request, why string) {
	p := kvjson.CrossSite.New(why)
	p.Instance = r.URL.EscapedPath()
	body := p.Indented()
	header := w.Header()
	header.Set("Content-Type", kvjson.ProblemType)
	header.Set("Content-Length", strconv.Itoa(len(body)))
	w.WriteHeader(p.Status)
	if r.Method != http.MethodHead {
		_, _ = w.Write(body)
	}
}
