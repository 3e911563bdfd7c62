package certs

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
)

// Peers secures the connections between nodes. Both sides need a certificate.
type Peers struct {
	Source *Source
	// AllowedNames, if not empty, restricts the peers: the certificate of each must
	// have one of these as its common name, or be valid for it.
	AllowedNames []string
	// PlainAllowed also allows connections without TLS, in both directions, while a
	// cluster switches to TLS.
	PlainAllowed bool
}

// Server returns the accepting side of a connection, before the handshake.
func (p *Peers) Server(conn net.Conn) *tls.Conn {
	set := p.Source.Latest()
	config := p.config(set)
	config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, set.Authority
	return tls.Server(conn, config)
}

// Client returns the dialing side of a connection, before the handshake. The other
// side's certificate must be valid for address, a host:port.
func (p *Peers) Client(conn net.Conn, address string) *tls.Conn {
	set := p.Source.Latest()
	config := p.config(set)
	config.ServerName, config.RootCAs = hostOf(address), set.Authority
	return tls.Client(conn, config)
}

// Lacks reports whether this side's certificate is not valid for address, a host:port. Peers
// that dial it there refuse it.
func (p *Peers) Lacks(address string) bool {
	return !p.Source.Latest().covers([]string{hostOf(address)})
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

func (p *Peers) config(set *Set) *tls.Config {
	return &tls.Config{
		Certificates: []tls.Certificate{*set.Cert},
		MinVersion:   tls.VersionTLS13,
		// A resumed session would keep a certificate that is no longer accepted.
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
		VerifyConnection:            p.verify,
	}
}

// verify checks what Go does not: that the peer's certificate is a server's, on both
// sides, and its name.
func (p *Peers) verify(state tls.ConnectionState) error {
	cert := state.PeerCertificates[0]
	isServer := func(usage x509.ExtKeyUsage) bool {
		return usage == x509.ExtKeyUsageServerAuth || usage == x509.ExtKeyUsageAny
	}
	hasUsages := len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) > 0
	if hasUsages && !slices.ContainsFunc(cert.ExtKeyUsage, isServer) {
		return fmt.Errorf("the certificate of %s is a client's: a node's has the extended key "+
			"usages serverAuth and clientAuth", describe(cert))
	}
	if len(p.AllowedNames) == 0 || slices.ContainsFunc(p.AllowedNames, func(name string) bool {
		return cert.Subject.CommonName == name || cert.VerifyHostname(name) == nil
	}) {
		return nil
	}
	return fmt.Errorf("the certificate is of %s, and allowed are %s",
		describe(cert), strings.Join(p.AllowedNames, ", "))
}

// describe names a certificate by its hosts or its common name.
func describe(cert *x509.Certificate) string {
	names := slices.Clone(cert.DNSNames)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	text := cert.Subject.CommonName
	switch {
	case text == "" && len(names) == 0:
		return "nobody"
	case text == "":
		return strings.Join(names, ", ")
	case len(names) > 0:
		text += " (" + strings.Join(names, ", ") + ")"
	}
	return text
}
