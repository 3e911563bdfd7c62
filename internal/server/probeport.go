package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/node"
)

// probePaths are the paths on the port of --metrics. They change nothing and show no
// keys.
var probePaths = []string{"/metrics", "/livez", "/readyz", "/health"}

// probePort is the port of --metrics. It has its own Mux, so that it survives temporary
// errors of Accept like the port for clients, and answers clients that close their side
// early.
type probePort struct {
	mux    *portmux.Mux
	server *http.Server
}

// probeConnsMax is the maximum number of connections to a probePort. It has few
// clients.
const probeConnsMax = 256

// newProbePort returns a port that serves only probePaths.
func (s *clientServer) newProbePort(c *node.Config, listeners []net.Listener) *probePort {
	p := &probePort{
		mux:    newMux(listeners, min(probeConnsMax, connsMax(c)/8), c.Logger),
		server: httpapi.NewServer(http.HandlerFunc(s.serveProbe), c.Logger),
	}
	p.mux.TLS, p.mux.OnClientError = s.mux.TLS, s.mux.OnClientError
	p.server.WriteTimeout = time.Minute // no ledger ends the answers that are not read here
	p.server.ConnState = markAnswering
	p.server.Protocols.SetUnencryptedHTTP2(true) // the Mux does the TLS
	return p
}

// serveProbe answers a request at the port of --metrics. It also answers /, the default
// path of load balancers.
func (s *clientServer) serveProbe(w http.ResponseWriter, r *http.Request) {
	if isProbe(r.URL.Path) {
		s.gateway.ServeHTTP(w, r.WithContext(auth.AsNode(r.Context()))) // not for tenants
		return
	}
	const text = "this port has only /metrics, /livez, /readyz and /health"
	if r.URL.Path == "/" {
		_, _ = io.WriteString(w, text+"\n")
		return
	}
	http.Error(w, text, http.StatusNotFound)
}

// isProbe reports whether a path is one of probePaths, or a single check, such as
// /readyz/leaders.
func isProbe(asked string) bool {
	if slices.Contains(probePaths, asked) {
		return true
	}
	of, check := path.Split(asked)
	return (of == "/livez/" || of == "/readyz/") && check != ".."
}

// serveProbes starts the servers of the port of --metrics.
func (s *clientServer) serveProbes(failed chan<- error) {
	const port = "metrics port"
	p := s.probes
	s.run(port, failed, p.mux.Serve)
	s.run(port, failed, func() error { return p.server.Serve(p.mux.HTTP1()) })
	s.run(port, failed, func() error { return p.server.Serve(p.mux.HTTP2()) })
}

func (p *probePort) close() error { return errors.Join(p.mux.Close(), p.server.Close()) }

// markAnswering passes the state in the http.Server to a Mux's connection.
func markAnswering(conn net.Conn, state http.ConnState) {
	portmux.SetAnswering(conn, state == http.StateActive)
	if state == http.StateHijacked { // what follows is no header
		portmux.OnLongHeader(conn, nil)
	}
}
