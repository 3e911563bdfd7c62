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
	// have one of these as its common name, or be valid for it. With the prefix "cn:" or "host:",
	// a name counts only as the one or the other.
	AllowedNames []string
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
	switch {
	case hasUsages(cert) && !slices.ContainsFunc(cert.ExtKeyUsage, isServer):
		return fmt.Errorf("the certificate of %s is a client's: a node's has the extended key "+
			"usages serverAuth and clientAuth", describe(cert))
	case len(cert.DNSNames)+len(cert.IPAddresses) == 0 && !p.PlainAllowed:
		return fmt.Errorf("the certificate of %s is a client's: a node's has its host as a "+
			"subject alternative name", describe(cert))
	case len(p.AllowedNames) > 0 && !p.allows(cert):
		return fmt.Errorf("the certificate is of %s, and allowed are %s",
			describe(cert), strings.Join(p.AllowedNames, ", "))
	}
	return nil
}

// allows reports whether a certificate has one of the AllowedNames. Earlier versions
// treated etcd's flags for common names and for hosts as interchangeable. That still
// applies if this node's own certificate depends on it.
func (p *Peers) allows(cert *x509.Certificate) bool {
	exact, crossed := p.match(cert)
	ownExact, ownCrossed := p.match(p.own())
	return exact || crossed && ownCrossed && !ownExact
}

// match reports whether a certificate has an allowed name where its prefix says (exact), and
// whether it has one in the other place (crossed).
func (p *Peers) match(cert *x509.Certificate) (exact, crossed bool) {
	for _, name := range p.AllowedNames {
		name, onlyCN := strings.CutPrefix(name, "cn:")
		name, onlyHost := strings.CutPrefix(name, "host:")
		isCN, isHost := cert.Subject.CommonName == name, cert.VerifyHostname(name) == nil
		exact = exact || isCN && !onlyHost || isHost && !onlyCN
		crossed = crossed || isCN && onlyHost || isHost && onlyCN
	}
	return exact, crossed
}

func (p *Peers) own() *x509.Certificate { return p.Source.Latest().Cert.Leaf }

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
