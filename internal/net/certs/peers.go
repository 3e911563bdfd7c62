package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"strings"
)

// Verification says whose certificate is verified on a connection between nodes.
type Verification int

// Only VerifyBoth keeps strangers out. The others exist for etcd's flags.
const (
	VerifyBoth Verification = iota
	VerifyServer
	VerifyNone
)

// protocolDialCert is the ALPN name by which a node says that it accepts a Set.DialCert.
const protocolDialCert = "miruvor-dial-cert"

// Peers secures the connections between nodes.
type Peers struct {
	// Source has the certificates. Without a CA, the system roots are used.
	Source       *Source
	Verification Verification
	AllowedNames Names
	Revoked      *RevocationList
	// AnyHost accepts the certificate of a node that dials, whatever hosts it names. NoHost
	// accepts one that names none.
	AnyHost, NoHost bool
	// ClientAuthority is the client CA file, if any.
	ClientAuthority string
	// PlainAllowed also allows connections without TLS, in both directions, while a
	// cluster switches to TLS.
	PlainAllowed bool
}

// Server returns the accepting side of a connection, before the handshake.
func (p *Peers) Server(conn net.Conn) *tls.Conn {
	set := p.Source.Latest()
	config := p.config(set)
	if p.Verification == VerifyBoth {
		config.ClientAuth, config.ClientCAs = tls.RequireAndVerifyClientCert, set.Authority
		config.VerifyConnection = p.verify
	}
	return tls.Server(conn, config)
}

// Client returns the dialing side of a connection, before the handshake. The other
// side's certificate must be valid for address, a host:port.
func (p *Peers) Client(conn net.Conn, address string) *tls.Conn {
	set := p.Source.Latest()
	config := p.config(set)
	config.ServerName, config.RootCAs = hostOf(address), set.Authority
	config.InsecureSkipVerify = p.Verification == VerifyNone
	shown := set.Cert
	config.VerifyConnection = func(state tls.ConnectionState) error {
		// A peer without a DialCert expects a server's certificate, as during a rolling change.
		if set.DialCert != nil && (state.NegotiatedProtocol == protocolDialCert ||
			!isFor(set.Cert.Leaf, x509.ExtKeyUsageClientAuth)) {
			shown = set.DialCert
		}
		return p.verify(state)
	}
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return shown, nil
	}
	return tls.Client(conn, config)
}

// Lacks reports whether this side's certificate is not valid for address, a host:port. Peers
// that dial it there refuse it.
func (p *Peers) Lacks(address string) bool {
	return p.Verification != VerifyNone && !p.Source.Latest().covers([]string{hostOf(address)})
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

func (p *Peers) config(set *Set) *tls.Config {
	config := &tls.Config{
		Certificates: []tls.Certificate{*set.Cert},
		MinVersion:   tls.VersionTLS13,
		// A resumed session would keep a certificate that is no longer accepted.
		SessionTicketsDisabled:      true,
		DynamicRecordSizingDisabled: true,
	}
	if set.DialCert != nil {
		config.NextProtos = []string{protocolDialCert}
	}
	return config
}

// verify checks what Go does not: that the peer's certificate has the form of a node's and an
// allowed name, and is not revoked.
func (p *Peers) verify(state tls.ConnectionState) error {
	switch cert := state.PeerCertificates[0]; {
	case !isFor(cert, x509.ExtKeyUsageServerAuth) && p.Source.Latest().DialCert == nil:
		return fmt.Errorf("the certificate of %s is a client's: a node's has the extended key "+
			"usages serverAuth and clientAuth", describe(cert))
	case !HasHosts(cert) && !p.PlainAllowed && !p.ignoresHosts(cert):
		return fmt.Errorf("the certificate of %s is a client's: a node's has its host as a "+
			"subject alternative name", describe(cert))
	case !p.AllowedNames.allow(cert):
		return p.AllowedNames.refuse(cert)
	}
	return p.Revoked.Check(state.PeerCertificates)
}

// ignoresHosts reports whether a certificate counts for every host.
func (p *Peers) ignoresHosts(cert *x509.Certificate) bool {
	return p.AnyHost || p.NoHost && !HasHosts(cert)
}

// AdmitsAll reports whether anybody may connect as a node, without a certificate.
func (p *Peers) AdmitsAll() bool { return p.PlainAllowed || p.Verification != VerifyBoth }

// own returns the certificate with which this node dials.
func (p *Peers) own() *x509.Certificate {
	set := p.Source.Latest()
	return cmp.Or(set.DialCert, set.Cert).Leaf
}

// HasHosts reports whether a certificate names a host or an IP address.
func HasHosts(cert *x509.Certificate) bool { return len(cert.DNSNames)+len(cert.IPAddresses) > 0 }

func isFor(cert *x509.Certificate, usage x509.ExtKeyUsage) bool {
	return !hasUsages(cert) || slices.Contains(cert.ExtKeyUsage, usage) ||
		slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
}

func hasUsages(cert *x509.Certificate) bool {
	return len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) > 0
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
