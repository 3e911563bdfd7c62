package cli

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
func (d *clientServer) speakTLS(c *instanceConfig, registry *prometheus.Registry) error {
	refused := &refusedClients{log: c.node.Logger}
	d.mux.OnClientError = refused.report
	if !c.tls.enabled() {
		return nil
	}
	files := c.tls.files
	if c.tls.auto {
		made, err := certs.SelfSigned(c.node.Dir, c.node.Name, c.certificateHosts())
		if err != nil {
			return err
		}
		files.Cert, files.Key = made.Cert, made.Key
	}
	source, err := certs.NewSource(files, "client", c.node.Logger)
	if err != nil {
		return err
	}
	if c.tls.auto {
		c.node.Logger.Info("speaks TLS with a self-signed certificate; give it to clients as "+
			"--cacert", "file", files.Cert, "sha256", source.Latest().Fingerprint())
	}
	if c.tls.plainAllowed {
		c.node.Logger.Warn("accepts connections without TLS as well, because of --allow-plaintext")
	}
	registry.MustRegister(source)
	refused.source = source
	options := c.tls.options
	options.Source = source
	d.mux.TLS = &portmux.TLS{
		Config: certs.ServerConfig(options), PlainAllowed: c.tls.plainAllowed,
	}
	d.servers.Go(func() { source.Watch(d.ctx) })
	return nil
}

// certificateHosts returns the hosts in a certificate of --auto-tls.
func (c *instanceConfig) certificateHosts() []string {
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
func (i *instance) speakTLS(c *instanceConfig, registry *prometheus.Registry) error {
	if !c.peers.enabled() {
		return nil
	}
	source, err := certs.NewSource(c.peers.files, "peer", c.node.Logger)
	if err != nil {
		return err
	}
	registry.MustRegister(source)
	i.running.Go(func() { source.Watch(i.ctx) })
	c.node.Cluster.TLS = &certs.Peers{
		Source: source, AllowedNames: c.peers.allowedNames, PlainAllowed: c.peers.plainAllowed,
		ClientAuthority: c.tls.files.Authority,
	}
	return nil
}
