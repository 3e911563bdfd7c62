package config

import (
	"crypto/tls"
	"errors"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/notation"
)

// ClientTLS is the TLS configuration of the client port.
type ClientTLS struct {
	Files certs.Files
	// Auto creates a self-signed certificate in the data directory.
	Auto         bool
	Options      certs.ServerOptions
	PlainAllowed bool
}

// Enabled reports whether the port has TLS.
func (c *ClientTLS) Enabled() bool { return c.Auto || c.Files.Cert != "" }

// PeerTLS is the TLS configuration between nodes.
type PeerTLS struct {
	Files        certs.Files
	AllowedNames []string
	PlainAllowed bool
}

// Enabled reports whether nodes use TLS.
func (p *PeerTLS) Enabled() bool { return p.Files.Authority != "" }

func (r *resolver) clientTLS() ClientTLS {
	files, before := r.ClientCerts, len(r.errs)
	suites, err := certs.CipherSuites(notation.List(r.CipherSuites))
	r.refuseIf(err != nil, "--cipher-suites: %w", err)
	c := ClientTLS{Files: files, Auto: r.AutoTLS, PlainAllowed: r.AllowPlaintext}
	c.Options = certs.ServerOptions{
		CertRequired: r.ClientCertRequired, MinVersion: tls.VersionTLS12, CipherSuites: suites,
	}
	if r.TLSMinVersion == "1.3" {
		c.Options.MinVersion = tls.VersionTLS13
	}
	r.refuseIf((files.Cert == "") != (files.Key == ""), "--cert-file and --key-file go together")
	r.refuseIf(c.Auto && files.Cert != "",
		"--auto-tls makes a certificate: leave it out, or --cert-file")
	r.refuseIf(c.Auto && r.Durability == string(node.DurabilityMemory),
		"--auto-tls keeps its certificate in the data directory, which --durability memory has "+
			"not: give --cert-file and --key-file")
	r.refuseIf(r.ClientCertRequired && files.Authority == "",
		"--client-cert-required needs --client-ca-file")
	if !c.Enabled() {
		const needsTLS = "--%s is for TLS: give --cert-file and --key-file as well"
		r.refuseIf(files.Authority != "", needsTLS, "client-ca-file")
		r.refuseIf(r.TLSMinVersion != "1.2", needsTLS, "tls-min-version")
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

func (r *resolver) peerTLS() PeerTLS {
	p := PeerTLS{r.PeerCerts, notation.List(r.PeerAllowedNames), r.AllowPlaintext}
	hasOwn := p.Files.Cert != "" || p.Files.Key != ""
	if p.Enabled() && !hasOwn {
		p.Files.Cert, p.Files.Key = r.ClientCerts.Cert, r.ClientCerts.Key
	}
	var err error
	switch {
	case !p.Enabled() && (hasOwn || r.PeerAllowedNames != ""):
		err = errors.New("nodes speak TLS only with --peer-ca-file, which says whose " +
			"certificates count")
	case (p.Files.Cert == "") != (p.Files.Key == ""):
		err = errors.New("--peer-cert-file and --peer-key-file go together")
	case p.Enabled() && p.Files.Cert == "":
		err = errors.New("--peer-ca-file needs a certificate to show to the other nodes: " +
			"give --peer-cert-file and --peer-key-file, or --cert-file and --key-file")
	default:
		_, err = certs.Load(p.Files)
	}
	r.add(err)
	return p
}
