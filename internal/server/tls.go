package server

import (
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/portmux"
)

// speakTLS enables TLS on the port, if the configuration has it. The certificates are
// read again and again until stop.
func (d *clientServer) speakTLS(c *InstanceConfig, registry *prometheus.Registry) error {
	refused := &refusedClients{log: c.Node.Logger}
	d.mux.OnClientError = refused.report
	if !c.Tls.Enabled() {
		return nil
	}
	files := c.Tls.Files
	if c.Tls.Auto {
		made, err := certs.SelfSigned(c.Node.Dir, c.Node.Name, c.certificateHosts())
		if err != nil {
			return err
		}
		files.Cert, files.Key = made.Cert, made.Key
	}
	source, err := certs.NewSource(files, "client", c.Node.Logger)
	if err != nil {
		return err
	}
	if c.Tls.Auto {
		c.Node.Logger.Info("speaks TLS with a self-signed certificate; give it to clients as "+
			"--cacert", "file", files.Cert, "sha256", source.Latest().Fingerprint())
	}
	if c.Tls.PlainAllowed {
		c.Node.Logger.Warn("accepts connections without TLS as well, because of --allow-plaintext")
	}
	registry.MustRegister(source)
	refused.source = source
	options := c.Tls.Options
	options.Source = source
	d.mux.TLS = &portmux.TLS{
		Config: certs.ServerConfig(options), PlainAllowed: c.Tls.PlainAllowed,
	}
	d.servers.Go(func() { source.Watch(d.ctx) })
	return nil
}

// certificateHosts returns the hosts in a certificate of --auto-tls.
func (c *InstanceConfig) certificateHosts() []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, host := range c.hostnames() {
		isAny := net.ParseIP(host).IsUnspecified()
		if !isAny && !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// refusedClientsMax is the maximum number of entries in refusedClients.
const refusedClientsMax = 64

// refusedClients logs why clients could not connect, once for each host and cause.
type refusedClients struct {
	log *slog.Logger
	// source counts failed handshakes; it is nil without TLS.
	source *certs.Source

	mu sync.Mutex
	// known has each logged pair of host and cause.
	known map[[2]string]bool
}

func (r *refusedClients) report(client net.Addr, err error) {
	for _, end := range []error{io.EOF, syscall.ECONNRESET, net.ErrClosed} {
		if errors.Is(err, end) {
			return // health checks connect and disconnect
		}
	}
	if _, isHandshake := errors.AsType[*portmux.HandshakeError](err); isHandshake {
		r.source.CountFailure()
	}
	host, _, _ := net.SplitHostPort(client.String())
	cause := certs.Explain(err).Error()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.known[[2]string{host, cause}] {
		return
	}
	if r.known == nil || len(r.known) >= refusedClientsMax {
		r.known = map[[2]string]bool{}
	}
	r.known[[2]string{host, cause}] = true
	r.log.Warn("a client's connection was refused; the same cause is logged once for a host",
		"from", host, "cause", cause)
}

// speakTLS enables TLS between the nodes, if the configuration has it. The certificates
// are read again and again until stop.
func (i *Server) speakTLS(c *InstanceConfig, registry *prometheus.Registry) error {
	if !c.Peers.Enabled() {
		return nil
	}
	source, err := certs.NewSource(c.Peers.Files, "peer", c.Node.Logger)
	if err != nil {
		return err
	}
	registry.MustRegister(source)
	i.running.Go(func() { source.Watch(i.ctx) })
	c.Node.Cluster.TLS = &certs.Peers{
		Source: source, AllowedNames: c.Peers.AllowedNames, PlainAllowed: c.Peers.PlainAllowed,
		ClientAuthority: c.Tls.Files.Authority,
	}
	return nil
}

// ClientTLS is the TLS configuration of the port for clients.
type ClientTLS struct {
	Files certs.Files
	// Auto creates a certificate in the data directory.
	Auto         bool
	Options      certs.ServerOptions
	PlainAllowed bool
}

func (c *ClientTLS) Enabled() bool { return c.Auto || c.Files.Cert != "" }

// PeerTLS is the TLS configuration between the nodes. Without an authority they use
// none.
type PeerTLS struct {
	Files        certs.Files
	AllowedNames []string
	PlainAllowed bool
}

func (p *PeerTLS) Enabled() bool { return p.Files.Authority != "" }
