package httpapi_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/testing/virtual"
)

// pipes gives names to servers on the virtual network. Its connections have no delay.
type pipes struct {
	t *testing.T
	// hosts has the virtual address of each name.
	hosts sync.Map
	// wrap may change the client's end of a connection.
	wrap func(net.Conn) net.Conn
}

func newPipes(t *testing.T) *pipes {
	return &pipes{t: t, wrap: func(conn net.Conn) net.Conn { return conn }}
}

// dial is the DialContext of an http.Transport.
func (p *pipes) dial(ctx context.Context, _, name string) (net.Conn, error) {
	address, _ := p.hosts.LoadOrStore(name, "")
	conn, err := new(virtual.Link).Dial(ctx, address.(string))
	if err != nil {
		return nil, err
	}
	return p.wrap(conn), nil
}

// serve starts a server over store under a name, and returns it with its metrics.
func (p *pipes) serve(name string, store kv.Store) (*http.Server, *prometheus.Registry) {
	registry := prometheus.NewRegistry()
	handler := httpapi.New(store, httpapi.Options{Registry: registry})
	server := httpapi.NewServer(handler, slog.New(slog.DiscardHandler))
	p.hosts.Store(name, virtual.Serve(p.t, server))
	return server, registry
}

func (p *pipes) transport() *http.Transport {
	transport := &http.Transport{DialContext: p.dial, DisableCompression: true}
	p.t.Cleanup(transport.CloseIdleConnections)
	return transport
}

func (p *pipes) client(endpoints ...string) *httpclient.Client {
	client, err := httpclient.New(httpclient.Options{
		Endpoints: endpoints, Transport: p.transport(),
	})
	if err != nil {
		p.t.Fatal(err)
	}
	return client
}

// get sends a request, and returns the response with its body unread.
func (p *pipes) get(url string, header ...string) *http.Response {
	req, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, url, nil)
	if err != nil {
		p.t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := p.transport().RoundTrip(req)
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { resp.Body.Close() })
	return resp
}
