package server

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/server/config"
)

// leisurelyBackend answers ranges slowly, and stops when the client leaves.
type leisurelyBackend struct{ *kvfake.Store }

// Range implements kv.Store.
func (h leisurelyBackend) Range(
	ctx context.Context, req kv.RangeRequest,
) (kv.RangeResponse, error) {
	select {
	case <-ctx.Done():
		return kv.RangeResponse{}, ctx.Err()
	case <-time.After(50 * time.Millisecond):
		return h.Store.Range(ctx, req)
	}
}

// TestProbePort: the port of --metrics answers health checks at their default paths,
// also if they close their side before the answer, and serves no keys.
func TestProbePort(t *testing.T) {
	listen := func() net.Listener {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		return listener
	}
	probes := listen()
	c := &config.Resolved{}
	c.Node.Logger = slog.New(slog.DiscardHandler)
	backend := leisurelyBackend{kvfake.New()}
	failed := make(chan error, 1)
	clients, err := newClientServer(backend, c, on(listen(), portmux.Plain(probes)),
		prometheus.NewRegistry(), failed)
	if err != nil {
		t.Fatal(err)
	}
	for request, want := range map[string]int{
		"OPTIONS /": 200, "GET /": 200, "HEAD /": 200, "GET /metrics": 200,
		"GET /livez": 200, "OPTIONS /readyz": 200, "GET /health": 200,
		"GET /readyz/serializable_read": 200, "GET /readyz/": 404,
		"GET /v1/kv/a": 404, "GET /livez/..": 404, "GET /livez/../v1/kv": 404,
	} {
		if got := askAndClose(t, probes.Addr().String(), request); got != want {
			t.Errorf("%s is answered with %d, want %d", request, got, want)
		}
	}
	if err := clients.stop(time.Minute); err != nil {
		t.Error(err)
	}
}

// askAndClose sends a request, closes this side of the connection, and returns the
// status of the answer.
func askAndClose(t *testing.T, address, request string) int {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := fmt.Fprintf(conn, "%s HTTP/1.0\r\n\r\n", request); err != nil {
		t.Fatal(err)
	}
	if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode
}
