package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/server/config"
)

// quickPrepare is how long clients wait for Options.Prepare without an answer.
const quickPrepare = 3 * time.Second

// prepare calls o.Prepare. If that takes long it answers health checks meanwhile: a takeover that
// a liveness probe kills begins anew, and so would never end.
func (o *Options) prepare(ctx context.Context, c *config.Resolved) error {
	log, done := c.Node.Logger, make(chan error, 1)
	go func() { done <- o.Prepare(ctx, &c.Node) }()
	select {
	case err := <-done:
		return err
	case <-time.After(quickPrepare):
	}
	mux := newMux(o.Listeners.lend(), probeConnsMax, log)
	// The certificate of --auto-tls may not exist yet.
	source, err := certs.NewSource(c.ClientTLS.Files, "client", log)
	if err == nil && c.ClientTLS.Enabled() {
		mux.TLS = portTLS(&c.ClientTLS, source)
		dropALPN(mux.TLS.Config)
	}
	server := httpapi.NewServer(notReady("the node prepares its data: see its log"), log)
	var serving sync.WaitGroup
	defer serving.Wait()
	// gRPC gets no answer, as in awaitReady. The node's own servers report a broken listener.
	serving.Go(func() { _ = mux.Serve() })
	serving.Go(func() { _ = server.Serve(mux.HTTP1()) })
	return errors.Join(<-done, mux.Close(), server.Close())
}

// dropALPN makes clients that have the choice speak HTTP/1.
func dropALPN(c *tls.Config) {
	choose := c.GetConfigForClient
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		hello.SupportedProtos = nil
		return choose(hello)
	}
}

// lend returns the listeners for clients and metrics. Once those are closed, l can be used again.
func (l *Listeners) lend() (lent []net.Listener) {
	for _, list := range [][]net.Listener{l.Clients, l.Metrics} {
		for i := range list {
			first, second := portmux.Lend(list[i])
			lent, list[i] = append(lent, first), second
		}
	}
	return lent
}

// notReady answers for a process that is alive and has no node. It is the reason.
type notReady string

// ServeHTTP implements http.Handler.
func (reason notReady) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/livez" {
		_, _ = io.WriteString(w, "ok\n")
		return
	}
	http.Error(w, string(reason), http.StatusServiceUnavailable)
}
