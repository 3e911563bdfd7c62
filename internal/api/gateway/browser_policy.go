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
//  2. With DNS rebinding, a loaded page points its own name here and becomes same-site. So
//     without TLS, browsers must use a name that no stranger can own. That holds on every
//     address: a port may be forwarded to it, and a browser may be in any network.
//  3. Programs may use any name. isBrowser tells them from browsers.
type browserPolicy struct {
	protection http.CrossOriginProtection
	// hasName reports whether a name in lower case is the node's. It may be nil.
	hasName func(string) bool
}

// refusal returns the reason for rejecting r, or "".
func (p *browserPolicy) refusal(r *http.Request) string {
	origin := cmp.Or(r.Header.Get("Origin"), "another site")
	if origin == "null" {
		origin = "no site, as a file is" // or a frame in a sandbox
	}
	if p.isCrossSite(r) {
		return fmt.Sprintf("the page is of %s, and only pages of %s://%s itself may do this. "+
			"Send the request from a program, or serve the page and the node from one address, "+
			"by a reverse proxy that passes on the Host header",
			origin, certs.Scheme(r.Context()), r.Host)
	}
	if !isBrowser(r) || isSecureContext(r.Header) {
		return ""
	}
	for _, host := range []string{r.Host, forwardedHost(r.Header)} {
		if !p.isOwn(r.Context(), hostOf(host)) {
			return fmt.Sprintf("the page calls this node %q, which is no name of its machine, so "+
				"it may be another site's. Open the node by its IP address, or run miruvor "+
				"dashboard. If the name is yours, start the node with --cors-origins http://%s",
				hostOf(host), host)
		}
	}
	return ""
}

// forwardedHost returns the host by which a proxy says that it was called, or "".
func forwardedHost(header http.Header) string {
	first, _, _ := strings.Cut(header.Get("X-Forwarded-Host"), ",")
	return strings.TrimSpace(first)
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
		asked.Host = forwardedHost(header)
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

// isSecureContext reports whether the request has headers that a page at a name without TLS can't
// send. Browsers add Sec-Fetch-* only for https and localhost, and let no script set them or
// Origin. Node.js's fetch always sends Sec-Fetch-Mode.
func isSecureContext(header http.Header) bool {
	return header["Sec-Fetch-Site"] != nil || header["Sec-Fetch-Mode"] != nil ||
		strings.HasPrefix(header.Get("Origin"), "https://")
}

// isBrowser reports whether a browser may have sent a request. A script can change User-Agent and
// Accept-Language, but can't remove the latter, nor the Origin of a write. It can change no header
// of a websocket, where programs send an Origin too.
func isBrowser(r *http.Request) bool {
	agent := r.Header.Get("User-Agent")
	// PowerShell and uptime monitors call themselves Mozilla too.
	isProgram := !strings.HasPrefix(agent, "Mozilla/") ||
		strings.Contains(agent, "PowerShell/") || strings.Contains(agent, "compatible;")
	return !isProgram || r.Header["Accept-Language"] != nil ||
		r.Header["Origin"] != nil && !websocket.IsWebSocketUpgrade(r)
}

// hostOf is a Host header without its port.
func hostOf(host string) string {
	u := url.URL{Host: host}
	return strings.ToLower(strings.TrimSuffix(u.Hostname(), "."))
}

// privateSuffixes are domain suffixes that an attacker can't register, because they are not
// in the public DNS (RFC 6761, RFC 6762 appendix G, RFC 8375), and that of Kubernetes' services.
var privateSuffixes = []string{
	".localhost", ".local", ".internal", ".home.arpa", ".lan", ".home", ".corp", ".intranet",
	".private", ".svc",
}

// isOwn reports whether a name is empty, or can't be that of a stranger's site.
func (p *browserPolicy) isOwn(ctx context.Context, name string) bool {
	if _, err := netip.ParseAddr(name); err == nil || !strings.Contains(name, ".") {
		return true
	}
	isEnd := func(end string) bool { return strings.HasSuffix(name, end) }
	return slices.ContainsFunc(privateSuffixes, isEnd) || p.hasName != nil && p.hasName(name) ||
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
