package config

import (
	"crypto/tls"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/notation"
)

// ClientTLS is the TLS configuration of the client port.
type ClientTLS struct {
	Files certs.Files
	// Auto creates a self-signed certificate in Files, which is valid for AutoLifetime.
	Auto         bool
	AutoLifetime time.Duration
	Options      certs.ServerOptions
	PlainAllowed bool
}

// Enabled reports whether the port has TLS.
func (c *ClientTLS) Enabled() bool { return c.Auto || c.Files.Cert != "" }

// PeerTLS is the TLS configuration between nodes.
type PeerTLS struct {
	// Peers lacks its Source.
	certs.Peers
	// Files is empty with certs.VerifyNone.
	Files certs.Files
}

// Enabled reports whether nodes use TLS.
func (p *PeerTLS) Enabled() bool { return p.Files.Cert != "" || p.Verification == certs.VerifyNone }

var tlsVersions = map[string]uint16{"1.2": tls.VersionTLS12, "1.3": tls.VersionTLS13}

func (r *resolver) clientTLS() ClientTLS {
	files, before := r.ClientCerts, len(r.errs)
	c := ClientTLS{
		Files: files, Auto: r.AutoTLS, PlainAllowed: r.AllowPlaintext, Options: r.serverOptions(),
	}
	r.refuseIf((files.Cert == "") != (files.Key == ""), "--cert-file and --key-file go together")
	if c.Auto {
		r.autoTLS(&c)
	}
	if !c.Enabled() && !r.AsEtcd {
		const needsTLS = "--%s is for TLS: give --cert-file and --key-file as well"
		r.refuseIf(files.Authority != "", needsTLS, "client-ca-file")
		r.refuseIf(r.TLSMinVersion != "1.2", needsTLS, "tls-min-version")
		r.refuseIf(r.TLSMaxVersion != "1.3", needsTLS, "tls-max-version")
		r.refuseIf(r.CipherSuites != "", needsTLS, "cipher-suites")
		r.refuseIf(r.AllowPlaintext && r.PeerCerts.Authority == "",
			"--allow-plaintext is for TLS: give --cert-file and --key-file, or --peer-ca-file")
	}
	if len(r.errs) == before {
		_, err := certs.Load(files)
		r.add(err)
	}
	return c
}

func (r *resolver) autoTLS(c *ClientTLS) {
	r.refuseIf(c.Files.Cert != "", "--auto-tls makes a certificate: leave it out, or --cert-file")
	r.refuseIf(r.Durability == string(node.DurabilityMemory),
		"--auto-tls keeps its certificate in the data directory, which --durability memory has "+
			"not: give --cert-file and --key-file")
	c.AutoLifetime = time.Duration(max(r.EtcdTLS.SelfSignedYears, 1)) * certs.Year
	path := filepath.Join(r.Dir, "auto-tls")
	c.Files.Cert, c.Files.Key = path+".crt", path+".key"
	if _, err := os.Stat(c.Files.Cert); err != nil && r.AsEtcd {
		dir := filepath.Join(r.Dir, "fixtures", "client") // where etcd's clients look for it
		c.Files.Cert, c.Files.Key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	}
}

func (r *resolver) serverOptions() certs.ServerOptions {
	o := certs.ServerOptions{
		CertRequired: r.ClientCertRequired, AllowedNames: notation.List(r.ClientAllowedNames),
		Revoked: r.revocationList(r.ClientCRL), CipherSuites: r.cipherSuites(),
		MinVersion: tlsVersions[r.TLSMinVersion], MaxVersion: tlsVersions[r.TLSMaxVersion],
	}
	r.refuseIf(o.MinVersion > o.MaxVersion, "--tls-min-version is above --tls-max-version")
	hasCA := r.ClientCerts.Authority != ""
	r.unwiseIf(o.CertRequired && !hasCA, "--client-cert-required needs --client-ca-file, or the "+
		"certificates of all authorities that the system trusts count")
	r.unwiseIf(o.Revoked != nil && !hasCA, "--client-crl-file needs --client-ca-file")
	r.unwiseIf(len(o.AllowedNames) > 0 && !o.CertRequired,
		"--client-allowed-names keeps nobody out without --client-cert-required")
	return o
}

func (r *resolver) cipherSuites() (ids []uint16) {
	suites, err := certs.CipherSuites(notation.List(r.CipherSuites))
	r.refuseIf(err != nil, "--cipher-suites: %w", err)
	for _, suite := range suites {
		r.unwiseIf(suite.Insecure, "--cipher-suites: %s is not secure; leave it out", suite.Name)
		// In etcd, a list with only suites of TLS 1.3 leaves none for TLS 1.2.
		if r.AsEtcd || slices.Contains(suite.SupportedVersions, tls.VersionTLS12) {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}

func (r *resolver) revocationList(path string) *certs.RevocationList {
	list := certs.NewRevocationList(path)
	err := list.Check(nil)
	r.unwiseIf(err != nil, "%v", err)
	return list
}

func (r *resolver) peerTLS() PeerTLS {
	p := PeerTLS{Files: r.PeerCerts, Peers: certs.Peers{
		AllowedNames: notation.List(r.PeerAllowedNames), Revoked: r.revocationList(r.PeerCRL),
		AnyHost: r.EtcdTLS.PeerAnyHost, Verification: r.peerVerification(),
		ClientAuthority: r.ClientCerts.Authority, PlainAllowed: r.AllowPlaintext,
	}}
	files, hasCA := &p.Files, p.Files.Authority != ""
	if hasCA && files.Cert+files.Key == "" {
		files.Cert, files.Key = r.ClientCerts.Cert, r.ClientCerts.Key
	}
	switch {
	case r.AsEtcd && files.Cert+files.Key == "":
		// An https URL without a certificate is refused with the addresses.
		r.unwiseIf(hasCA || r.EtcdTLS.PeerCertRequired || r.PeerAllowedNames+r.PeerCRL != "",
			"without --peer-cert-file, the flags that restrict peers keep nobody out")
	case !r.AsEtcd && !hasCA && (*files != certs.Files{} || r.PeerAllowedNames+r.PeerCRL != ""):
		r.add(errors.New("nodes speak TLS only with --peer-ca-file, which says whose " +
			"certificates count"))
	case (files.Cert == "") != (files.Key == ""):
		r.add(errors.New("--peer-cert-file and --peer-key-file go together"))
	case (files.DialCert == "") != (files.DialKey == ""):
		r.add(errors.New("--peer-client-cert-file and --peer-client-key-file go together"))
	case hasCA && files.Cert == "":
		r.add(errors.New("--peer-ca-file needs a certificate to show to the other nodes: " +
			"give --peer-cert-file and --peer-key-file, or --cert-file and --key-file"))
	default:
		r.checkPeerFiles(&p)
	}
	return p
}

// peerVerification returns what etcd verifies with the same flags.
func (r *resolver) peerVerification() certs.Verification {
	auto := r.EtcdTLS.PeerAuto && r.PeerCerts.Cert == ""
	noCA := r.AsEtcd && r.PeerCerts.Cert != "" && r.PeerCerts.Authority == ""
	r.unwiseIf(auto || noCA, "without --peer-ca-file, TLS between nodes encrypts, but does not "+
		"keep strangers from the peer port")
	switch {
	case auto:
		return certs.VerifyNone
	case noCA && !r.EtcdTLS.PeerCertRequired:
		return certs.VerifyServer
	}
	return certs.VerifyBoth
}

func (r *resolver) checkPeerFiles(p *PeerTLS) {
	set, err := certs.Load(p.Files)
	r.add(err)
	if err == nil && set.DialCert != nil && !certs.HasHosts(set.DialCert.Leaf) {
		p.NoHost = true
		r.unwiseIf(len(p.AllowedNames) == 0, "--peer-client-cert-file names no host, so every "+
			"such certificate of --peer-ca-file counts as a node's: give --peer-allowed-names")
	}
}
