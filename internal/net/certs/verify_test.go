package certs

import (
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// revoke returns a revocation list in DER form.
func (p *pki) revoke(files Files) []byte {
	ca := p.source(p.ca).Latest().Cert
	der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{
		Number: big.NewInt(1),
		RevokedCertificateEntries: []x509.RevocationListEntry{{
			SerialNumber:   p.source(files).Latest().Cert.Leaf.SerialNumber,
			RevocationTime: time.Now(),
		}},
	}, ca.Leaf, ca.PrivateKey.(crypto.Signer))
	p.check(err)
	return der
}

// makeFor creates a certificate for n.test with a single usage.
func (p *pki) makeFor(name string, usage x509.ExtKeyUsage) Files {
	t := (&Request{Name: name, Hosts: []string{"n.test"}, Lifetime: time.Hour}).template()
	t.ExtKeyUsage = []x509.ExtKeyUsage{usage}
	p.check(issue(p.files(name), t, p.source(p.ca).Latest()))
	return p.files(name)
}

// wantHandshake checks that a handshake fails with a text, or succeeds if that is empty.
func wantHandshake(t *testing.T, server, client func(net.Conn) *tls.Conn, want string) {
	t.Helper()
	_, got := handshake(t, server, client)
	if !strings.Contains(got, want) || want == "" && got != "" {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (p *Peers) dial(conn net.Conn) *tls.Conn { return p.Client(conn, "n.test:2380") }

func TestRevocationCountsFromTheNextHandshake(t *testing.T) {
	p := newPKI(t)
	a, b := p.make("a", time.Hour, "n.test"), p.make("b", time.Hour, "n.test")
	list := NewRevocationList(filepath.Join(p.dir, "crl"))
	config := ServerConfig(ServerOptions{Source: p.source(a), Revoked: list})
	server := func(conn net.Conn) *tls.Conn { return tls.Server(conn, config) }
	checking, other := &Peers{Source: p.source(a), Revoked: list}, &Peers{Source: p.source(b)}
	for _, step := range []struct {
		file []byte
		want string
	}{
		{p.revoke(a), ""},
		{p.revoke(b), "is revoked"},
		{append(pemOf("X509 CRL", p.revoke(a)), pemOf("X509 CRL", p.revoke(b))...), "is revoked"},
		{nil, "can't be read"},
	} {
		p.check(os.WriteFile(list.path, step.file, 0o600))
		wantHandshake(t, server, dialer(t, b, "n.test"), step.want)
		wantHandshake(t, checking.Server, other.dial, step.want)
		wantHandshake(t, other.Server, checking.dial, step.want)
	}
}

func TestAllowedNamesOfClients(t *testing.T) {
	p := newPKI(t)
	config := ServerConfig(ServerOptions{
		Source: p.source(p.make("n", time.Hour, "n.test")), AllowedNames: Names{"host:app"},
	})
	server := func(conn net.Conn) *tls.Conn { return tls.Server(conn, config) }
	wantHandshake(t, server, dialer(t, p.make("a", time.Hour, "app"), "n.test"), "")
	wantHandshake(t, server, dialer(t, p.make("app", time.Hour), "n.test"), "allowed are host:app")
}

func TestACertificateForEachDirection(t *testing.T) {
	p := newPKI(t)
	both, out := p.make("both", time.Hour, "n.test"), p.makeFor("out", x509.ExtKeyUsageClientAuth)
	withDialCert := func(files Files) *Peers {
		files.DialCert, files.DialKey = out.Cert, out.Key
		return &Peers{Source: p.source(files)}
	}
	single, changed := &Peers{Source: p.source(both)}, withDialCert(both)
	split := withDialCert(p.makeFor("in", x509.ExtKeyUsageServerAuth))
	wantHandshake(t, split.Server, split.dial, "")
	wantHandshake(t, split.Server, single.dial, "")
	wantHandshake(t, single.Server, changed.dial, "")
	wantHandshake(t, single.Server, split.dial, "is a client's")
	split.AllowedNames = Names{"out"}
	wantHandshake(t, split.Server, changed.dial, "")
}

func TestPeersThatVerifyLess(t *testing.T) {
	p := newPKI(t)
	source, err := NewEphemeralSource("n", "peer")
	p.check(err)
	auto := &Peers{Source: source, Verification: VerifyNone}
	signed := &Peers{Source: p.source(p.make("n", time.Hour, "n.test"))}
	wantHandshake(t, auto.Server, auto.dial, "")
	wantHandshake(t, signed.Server, auto.dial, "self-signed")
	signed.Verification = VerifyServer
	wantHandshake(t, signed.Server, auto.dial, "")
	wantHandshake(t, auto.Server, signed.dial, "not of n.test")
}

func TestNamedHostsCountBesideCertificatesWithout(t *testing.T) {
	p := newPKI(t)
	isValid := func(files Files) bool {
		leaf := p.source(files).Latest().Cert.Leaf
		return PeerCert{peers: &Peers{NoHost: true}, leaf: leaf}.ValidFor("n.test:2380")
	}
	none, other := isValid(p.make("a", time.Hour)), isValid(p.make("b", time.Hour, "app.test"))
	if !none || other {
		t.Errorf("valid without a host: %t; with another host: %t", none, other)
	}
}
