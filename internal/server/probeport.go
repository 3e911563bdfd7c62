package server

import (
	"errors"
	"io"
	"net"
	"net/http"
	"path"
	"slices"

	"github.com/miruvor/miruvor/internal/api/httpapi"
	"github.com/miruvor/miruvor/internal/net/portmux"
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

// newProbePort returns the port that serves probePaths of the gateway, and nothing
// else.
func (d *clientServer) newProbePort(c *InstanceConfig) *probePort {
	p := &probePort{
		mux:    portmux.New(c.Metrics[0], min(probeConnsMax, portmux.ConnsMax(c.Node.FilesMax)/8)),
		server: httpapi.NewServer(http.HandlerFunc(d.serveProbe), c.Node.Logger),
	}
	for _, further := range c.Metrics[1:] {
		p.mux.Add(further)
	}
	p.mux.TLS, p.mux.OnClientError = d.mux.TLS, d.mux.OnClientError
	p.mux.OnAcceptError = warnOfAccept(c.Node.Logger)
	p.server.ConnState = tellIfAnswering
	return p
}

// serveProbe answers a request at the port of --metrics. It also answers /, the default
// path of load balancers.
func (d *clientServer) serveProbe(w http.ResponseWriter, r *http.Request) {
	if isProbe(r.URL.Path) {
		d.gateway.ServeHTTP(w, r)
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

// serve answers requests until close.
func (p *probePort) serve() error {
	if err := p.mux.HTTP2().Close(); err != nil { // there is no gRPC here
		return err
	}
	return p.server.Serve(p.mux.HTTP1())
}

func (p *probePort) close() error { return errors.Join(p.mux.Close(), p.server.Close()) }

// tellIfAnswering passes the state in the http.Server to a Mux's connection.
func tellIfAnswering(conn net.Conn, state http.ConnState) {
	portmux.SetAnswering(conn, state == http.StateActive)
}

// ListenForAll binds the ports for clients and, if there are any, for metrics. It
// returns the first one for clients.
func (c *InstanceConfig) ListenForAll(probes []ListenAddress) (net.Listener, error) {
	listeners, err := ListenAll("client", c.Listen)
	if err != nil {
		return nil, err
	}
	if c.Metrics, err = ListenAll("metrics", probes); err != nil {
		return nil, errors.Join(err, CloseAll(listeners))
	}
	c.Further = listeners[1:]
	return listeners[0], nil
}
