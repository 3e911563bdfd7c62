package server

import (
	"context"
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
	"github.com/miruvor/miruvor/internal/server/config"
)

// enableTLS enables TLS on the port, if the configuration has it. The certificates are
// reloaded until stop.
func (s *clientServer) enableTLS(c *config.Resolved, registry *prometheus.Registry) error {
	refused := &refusedClients{log: c.Node.Logger}
	s.mux.OnClientError = refused.report
	if !c.ClientTLS.Enabled() {
		return nil
	}
	files := c.ClientTLS.Files
	if c.ClientTLS.Auto {
		if err := selfSign(c); err != nil {
			return err
		}
	}
	source, err := certs.NewSource(files, "client", c.Node.Logger)
	if err != nil {
		return err
	}
	if c.ClientTLS.Auto {
		c.Node.Logger.Info("speaks TLS with a self-signed certificate; give it to clients as "+
			"--cacert", "file", files.Cert, "sha256", source.Latest().Fingerprint())
	}
	if c.ClientTLS.PlainAllowed {
		c.Node.Logger.Warn("accepts connections without TLS as well, because of --allow-plaintext")
	}
	registry.MustRegister(source)
	c.Node.Certificates.Add(source)
	refused.source, s.certificates = source, source
	s.mux.TLS = portTLS(&c.ClientTLS, source)
	s.servers.Go(func() { source.Watch(s.ctx) })
	return nil
}

func portTLS(c *config.ClientTLS, source *certs.Source) *portmux.TLS {
	options := c.Options
	options.Source = source
	return &portmux.TLS{Config: certs.ServerConfig(options), PlainAllowed: c.PlainAllowed}
}

// selfSign creates the certificate of --auto-tls, unless there is one that will do.
func selfSign(c *config.Resolved) error {
	hosts := certificateHosts(c)
	r := certs.Request{Name: c.Node.Name, Hosts: hosts, Lifetime: c.ClientTLS.AutoLifetime}
	if c.Node.Cluster.AsEtcd {
		hosts = nil // clients may trust one that etcd has made, which has fewer hosts
	}
	files := certs.Files{Cert: c.ClientTLS.Files.Cert, Key: c.ClientTLS.Files.Key}
	return certs.SelfSign(files, r, hosts)
}

// certificateHosts returns the hosts in a certificate of --auto-tls.
func certificateHosts(c *config.Resolved) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, host := range hostnames(c) {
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

// enablePeerTLS enables TLS between the nodes, if the configuration has it. The certificates
// are reloaded until stop.
func (s *Server) enablePeerTLS(c *config.Resolved, registry *prometheus.Registry) error {
	if !c.PeerTLS.Enabled() {
		return nil
	}
	source, err := s.peerSource(c)
	if err != nil {
		return err
	}
	registry.MustRegister(source)
	peers := c.PeerTLS.Peers
	peers.Source = source
	c.Node.Cluster.TLS = &peers
	return nil
}

func (s *Server) peerSource(c *config.Resolved) (*certs.Source, error) {
	if c.PeerTLS.Verification == certs.VerifyNone {
		return certs.NewEphemeralSource(c.Node.Name, "peer")
	}
	source, err := certs.NewSource(c.PeerTLS.Files, "peer", c.Node.Logger)
	if err != nil {
		return nil, err
	}
	c.Node.Certificates.Add(source)
	ctx, cancel := context.WithCancel(context.Background())
	var reloading sync.WaitGroup
	reloading.Go(func() { source.Watch(ctx) })
	s.cleanups = append(s.cleanups, cancel, reloading.Wait)
	return source, nil
}
