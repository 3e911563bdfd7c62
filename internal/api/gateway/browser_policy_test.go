package gateway_test

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// sent is a request with the headers that a browser, or something else, gives it.
type sent struct {
	name, method, path string
	// header has a field a line; Host is the one of the request.
	header string
}

func (s *stage) send(t *testing.T, request sent) (*http.Response, kvjson.Problem) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), request.method, s.url+request.path,
		strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	req.Host = "localhost:2379"
	for line := range strings.SplitSeq(request.header, "\n") {
		switch name, value, _ := strings.Cut(strings.TrimSpace(line), ": "); name {
		case "":
		case "Host":
			req.Host = value
		default:
			req.Header.Set(name, value)
		}
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var p kvjson.Problem
	if resp.StatusCode == http.StatusForbidden {
		if err := json.NewDecoder(resp.Body).Decode(&p); err != nil {
			t.Fatal(err)
		}
	}
	return resp, p
}

const (
	firefox  = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Firefox/140.0\n"
	formType = "Content-Type: text/plain\n"
	upgrade  = "Connection: Upgrade\nUpgrade: websocket\nSec-Websocket-Version: 13\n" +
		"Sec-Websocket-Key: dGhlIHNhbXBsZSBub25jZQ==\n"
)

// TestPagesOfOtherSites: what a page of another site has a browser send is refused, on
// every route of the port, by a problem document that says who asked.
func TestPagesOfOtherSites(t *testing.T) {
	s := newStage(t)
	evil := firefox + "Origin: http://evil.example\n"
	for _, request := range []sent{
		{"a form", "POST", "/v3/kv/put", evil + formType + "Sec-Fetch-Site: cross-site"},
		{"a form of /v1", "POST", "/v1/txn", evil + formType + "Sec-Fetch-Site: cross-site"},
		{"the original's", "POST", "/write/a/b", evil + "Sec-Fetch-Site: cross-site"},
		{"gRPC-Web", "POST", "/etcdserverpb.KV/Put", evil + "Content-Type: application/grpc-web"},
		{"an old browser", "POST", "/v3/kv/put", evil + formType},
		{"a file or a sandbox", "POST", "/v3/kv/put", firefox + "Origin: null"},
		{
			"another port", "POST", "/v3/kv/put",
			"Origin: http://localhost:3000\nSec-Fetch-Site: same-site",
		},
		{"a preflight", "OPTIONS", "/v3/kv/put", evil + "Access-Control-Request-Method: PUT\n" +
			"Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: cors"},
		{"an image", "GET", "/v1/kv/a", firefox +
			"Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: no-cors\nSec-Fetch-Dest: image"},
		{"an object", "GET", "/v1/kv/a", firefox +
			"Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: navigate\nSec-Fetch-Dest: object"},
		{"a websocket", "GET", "/v3/watch", evil + upgrade},
		{"a rebound name, to write", "POST", "/v3/kv/put", evil + "Host: evil.example"},
		{"a rebound name, to read", "GET", "/v1/kv", firefox + "Host: evil.example:2379"},
		{
			"a rebound name, disguised", "GET", "/v1/kv",
			"Accept-Language: en\nUser-Agent: curl/8\nHost: evil.example.",
		},
		{"a rebound name, websocket", "GET", "/v3/watch", evil + upgrade + "Host: evil.example"},
		{"a rebound name, metrics", "GET", "/metrics", firefox + "Host: evil.example"},
		{
			"a rebound name, as Node.js", "GET", "/v1/kv",
			"Accept-Language: *\nUser-Agent: node\nHost: evil.example",
		},
		{
			"a rebound name, as a proxy", "GET", "/v1/kv",
			firefox + "Host: evil.example\nX-Forwarded-Host: localhost\nX-Forwarded-Proto: https",
		},
		{"a rebound name, by a proxy", "GET", "/v1/kv", firefox + "X-Forwarded-Host: evil.example"},
	} {
		resp, p := s.send(t, request)
		if resp.StatusCode != http.StatusForbidden || p.Code != "cross_site" ||
			!strings.Contains(p.Detail, "the page") {
			t.Errorf("%s: %s, %+v", request.name, resp.Status, p)
		}
		if resp.Header.Get("Content-Type") != kvjson.ProblemType {
			t.Errorf("%s: it is %s", request.name, resp.Header.Get("Content-Type"))
		}
	}
}

// TestOwnPagesAndPrograms: programs, pages of the port itself, by whichever name and
// proxy, and links that people follow are answered, and by nothing that is a script.
func TestOwnPagesAndPrograms(t *testing.T) {
	s := newStage(t)
	for _, request := range []sent{
		{"curl", "POST", "/v3/lease/leases", "User-Agent: curl/8.14.1"},
		{"curl by any name", "POST", "/v3/lease/leases", "Host: kv.example.com"},
		{
			"Node.js by any name", "GET", "/v1/kv",
			"Host: kv.example.com\nAccept-Language: *\nSec-Fetch-Mode: cors\nUser-Agent: node",
		},
		{"PowerShell by any name", "GET", "/v1/kv", "Host: kv.example.com\n" +
			"User-Agent: Mozilla/5.0 (Windows NT; Windows NT 10.0; en-US) WindowsPowerShell/5.1"},
		{"a monitor by any name", "GET", "/version", "Host: kv.example.com\n" +
			"User-Agent: Mozilla/5.0 (compatible; Monitor/2.0)"},
		{"its own page", "POST", "/v3/lease/leases", firefox +
			"Origin: http://localhost:2379\nSec-Fetch-Site: same-origin"},
		{
			"its own page, old browser", "POST", "/v3/lease/leases",
			firefox + "Origin: http://localhost:2379",
		},
		{"by address", "POST", "/v3/lease/leases", firefox +
			"Origin: http://127.0.0.1:2379\nHost: 127.0.0.1:2379"},
		{"by IPv6", "GET", "/v1/kv", firefox + "Host: [::1]:2379"},
		{"by a service's name", "GET", "/v1/kv", firefox + "Host: etcd.default.svc.cluster.local"},
		{"by a short name", "GET", "/v1/kv", firefox + "Host: miruvor-0:2379"},
		{"a proxy with TLS", "GET", "/v1/kv", firefox +
			"Host: kv.example.com\nSec-Fetch-Site: same-origin"},
		{"a proxy with TLS, writing", "POST", "/v3/lease/leases", firefox +
			"Host: kv.example.com\nOrigin: https://kv.example.com\nSec-Fetch-Site: same-origin"},
		{"a proxy that changes the host", "POST", "/v3/lease/leases", firefox +
			"Origin: https://kv.example.com\nSec-Fetch-Site: same-origin"},
		{"a proxy that says so", "POST", "/v3/lease/leases", firefox +
			"Origin: http://kv.internal\nX-Forwarded-Host: kv.internal"},
		{"a link", "GET", "/v1/kv", firefox +
			"Sec-Fetch-Site: cross-site\nSec-Fetch-Mode: navigate\nSec-Fetch-Dest: document"},
	} {
		resp, p := s.send(t, request)
		if resp.StatusCode != http.StatusOK {
			t.Errorf("%s: %s, %+v", request.name, resp.Status, p)
		}
		if resp.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: a browser may take it for a script", request.name)
		}
		if resp.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: a cache may keep it", request.name)
		}
	}
}

// TestReboundNameOnAnyAddress: a published port of a container is not on the node's loopback.
func TestReboundNameOnAnyAddress(t *testing.T) {
	_, g := newGateway(t)
	local := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 2), Port: 2379}
	ctx := context.WithValue(t.Context(), http.LocalAddrContextKey, local)
	req := httptest.NewRequestWithContext(ctx, "GET", "http://evil.example:2379/v1/kv", nil)
	req.Header.Set("Accept-Language", "en")
	got := httptest.NewRecorder()
	g.ServeHTTP(got, req)
	const remedy = "--cors-origins http://evil.example:2379"
	if got.Code != http.StatusForbidden || !strings.Contains(got.Body.String(), remedy) {
		t.Errorf("%d: %s", got.Code, got.Body)
	}
}

// TestNamesOfTheHostsFile: by a name that is in the machine's hosts file a browser may
// ask.
func TestNamesOfTheHostsFile(t *testing.T) {
	s := newStage(t)
	hosts, err := os.ReadFile("/etc/hosts")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(hosts)) {
		entry, _, _ := strings.Cut(line, "#")
		for _, name := range strings.Fields(entry)[min(1, len(strings.Fields(entry))):] {
			resp, p := s.send(t, sent{name, "GET", "/v1/kv", firefox + "Host: " + name})
			if resp.StatusCode != http.StatusOK {
				t.Errorf("%s: %s, %+v", name, resp.Status, p)
			}
		}
	}
}
