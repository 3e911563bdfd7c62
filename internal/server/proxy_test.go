package server

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// newProxiedPort returns a port whose clients go through a reverse proxy like Traefik's and
// Caddy's. The test fails unless the proxy sends everything on one HTTP/2 connection.
func newProxiedPort(t *testing.T) *clientPort {
	t.Helper()
	p := newClientPort(t)
	var h2c http.Protocols
	h2c.SetUnencryptedHTTP2(true)
	var dials atomic.Int32
	proxy := httputil.NewSingleHostReverseProxy(
		&url.URL{Scheme: "http", Host: strings.TrimPrefix(p.url, "http://")})
	proxy.Transport = &http.Transport{
		Protocols: &h2c, ExpectContinueTimeout: time.Hour,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return new(net.Dialer).DialContext(ctx, network, address)
		},
	}
	front := httptest.NewUnstartedServer(proxy)
	front.Config.Protocols = &h2c
	front.Start()
	_ = p.client.Close()
	p.url, p.http = front.URL, &http.Client{Transport: &http.Transport{Protocols: &h2c}}
	var err error
	if p.client, err = clientv3.NewFromURL(p.url); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = p.client.Close()
		if err := p.clients.stop(time.Minute); err != nil || dials.Load() != 1 {
			t.Errorf("stopped after %d connections: %v", dials.Load(), err)
		}
		p.http.CloseIdleConnections()
		front.Close()
	})
	return p
}

func TestAProxyMixesRequests(t *testing.T) {
	p := newProxiedPort(t)
	p.backend.getReady()
	long, longKey := strings.Repeat("0123456789", 150_000), "/v1/kv/"+strings.Repeat("%FF", 60_000)
	for _, r := range []struct{ method, path, body, want string }{
		{"GET", "/health", "", `200 OK {"health":"true"`},
		{"GET", "/v1/kv/a%2F%2Fb", "", "200 OK hello"},
		{"GET", "/debug/vars", "", `"memstats":{"Alloc":`},
		{"HEAD", "/v1/kv/a%2F%2Fb", "", "200 OK"},
		{"POST", "/v3/kv/range", `{"key":"YS8vYg=="}`, `"value":"aGVsbG8="`},
		{"GET", "/v1/kv/none", "", "404 Not Found"},
		{"PUT", longKey, long, "201 Created"},
		{"GET", longKey, "", long},
	} {
		if _, err := p.client.Put(t.Context(), "a//b", "hello"); err != nil {
			t.Fatal(err)
		}
		if got := p.ask(t, r.method, r.path, r.body); !strings.Contains(got, r.want) {
			t.Errorf("%s %.30s: %.200s", r.method, r.path, got)
		}
	}
	// The end of this response may never come. After an error status Go's client stops sending
	// without ending its request, and Go's proxy waits for that.
	req, err := http.NewRequestWithContext(t.Context(), "PUT", p.url+longKey,
		strings.NewReader(long+long))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := p.http.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("a value above the limit: %s", resp.Status)
	}
}

// TestAProxyStreamsBothWays: its first request is a probe, which a starting node answers.
func TestAProxyStreamsBothWays(t *testing.T) {
	p := newProxiedPort(t)
	p.ask(t, "GET", "/livez", "")
	select {
	case <-p.clients.acceptsGRPC:
		t.Error("the probe has waited with the gRPC calls")
	default:
	}
	p.backend.getReady()
	const create = `{"create_request":{"key":"YQ=="}}`
	rest, more := io.Pipe()
	req, err := http.NewRequestWithContext(t.Context(), "POST", p.url+"/v3/watch", rest)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Expect", "100-continue")
	go func() { _, _ = io.WriteString(more, create) }()
	resp, err := p.http.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	expect := func(want string) {
		t.Helper()
		if !lines.Scan() || !strings.Contains(lines.Text(), want) {
			t.Fatalf("got %q, %v, want %s", lines.Text(), lines.Err(), want)
		}
	}
	expect(`"created":true`)
	_, _ = io.WriteString(more, create)
	expect(`"watch_id":"1"`)
	_ = more.Close()
	if _, err := p.client.Put(t.Context(), "a", "hello"); err != nil {
		t.Fatal(err)
	}
	expect(`"value":"aGVsbG8="`)
}
