package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
)

// PeerCert is the verified certificate of the other side of a connection between nodes.
type PeerCert struct {
	peers   *Peers
	leaf    *x509.Certificate
	signers []*x509.Certificate
}

// CertOf returns the other side's certificate, after the handshake.
func (p *Peers) CertOf(conn *tls.Conn) PeerCert {
	chains := conn.ConnectionState().VerifiedChains
	return PeerCert{peers: p, leaf: chains[0][0], signers: chains[0][1:]}
}

// String returns the certificate's common name and hosts.
func (c PeerCert) String() string { return describe(c.leaf) }

// ValidFor reports whether the certificate counts for the host of address, a host:port.
func (c PeerCert) ValidFor(address string) bool {
	return c.peers.ignoresHosts(c.leaf) || c.leaf.VerifyHostname(hostOf(address)) == nil
}

// HasName reports whether name is the certificate's common name.
func (c PeerCert) HasName(name string) bool {
	return name != "" && c.leaf.Subject.CommonName == name
}

// LacksUsages reports whether the certificate has no extended key usages though this side's has.
func (c PeerCert) LacksUsages() bool { return !hasUsages(c.leaf) && hasUsages(c.peers.own()) }

// ProvesNode reports whether the certificate can't be a client's: its name is an allowed
// one, or it has the same names as this side's, or both were made for nodes, or clients
// have a different CA.
func (c PeerCert) ProvesNode() bool {
	return len(c.peers.AllowedNames) > 0 || sameNames(c.leaf, c.peers.own()) ||
		isMadeForNode(c.leaf) && isMadeForNode(c.peers.own()) || c.clientsHaveOtherAuthority()
}

// isMadeForNode reports whether a certificate has exactly the form that Make gives a node's, and
// never a client's. Other tools often give a client's both usages, so these alone prove nothing.
func isMadeForNode(cert *x509.Certificate) bool {
	made := (&Request{Name: cert.Subject.CommonName, Hosts: []string{"node"}}).template()
	return cert.Subject.String() == made.Subject.String() && cert.KeyUsage == made.KeyUsage &&
		slices.Equal(cert.ExtKeyUsage, made.ExtKeyUsage) && cert.SubjectKeyId == nil &&
		!cert.BasicConstraintsValid
}

func sameNames(a, b *x509.Certificate) bool {
	return a.Subject.String() == b.Subject.String() && slices.Equal(a.DNSNames, b.DNSNames) &&
		slices.EqualFunc(a.IPAddresses, b.IPAddresses, net.IP.Equal)
}

func (c PeerCert) clientsHaveOtherAuthority() bool {
	clients, err := Load(Files{Authority: c.peers.ClientAuthority})
	if err != nil || clients.Authority == nil {
		return false
	}
	opts := x509.VerifyOptions{
		Roots: clients.Authority, Intermediates: x509.NewCertPool(),
		KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
	}
	for _, cert := range c.signers {
		opts.Intermediates.AddCert(cert)
	}
	_, err = c.leaf.Verify(opts)
	return errors.As(err, new(x509.UnknownAuthorityError))
}
