package cli

import (
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/notation"
)

// tlsOptions are the TLS settings, for clients and between nodes.
type tlsOptions struct {
	client, peer certs.Files
	peerNames    string
	certRequired bool
	auto         bool
	minVersion   *choice
	cipherSuites string
	plainAllowed bool
}

func (s *tlsOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	addPath(flags, &s.client.Cert, "cert-file", "",
		"certificate for clients, a PEM file; the port then speaks\n"+
			"TLS. Files are read again when they change")
	addPath(flags, &s.client.Key, "key-file", "", "private key of --cert-file")
	addPath(flags, &s.client.Authority, "client-ca-file", "",
		"authorities that sign the certificates of clients")
	flags.BoolVar(&s.certRequired, "client-cert-required", false,
		"refuse clients without a certificate of --client-ca-file")
	flags.BoolVar(&s.auto, "auto-tls", false,
		"for trials: speak TLS with a self-signed certificate, kept\nin the data directory")
	s.minVersion = newChoice("1.2", "1.3")
	addChoice(cmd, s.minVersion, "tls-min-version", "",
		"oldest version of TLS that clients may speak")
	flags.StringVar(&s.cipherSuites, "cipher-suites", "",
		"cipher suites for TLS 1.2, by their names in Go and etcd;\nelse all that are secure")
	addPath(flags, &s.peer.Authority, "peer-ca-file", "",
		"authorities that sign the certificates of nodes; the nodes\n"+
			"then speak TLS with each other, and all need one")
	addPath(flags, &s.peer.Cert, "peer-cert-file", "",
		"certificate for the other nodes, else --cert-file")
	addPath(flags, &s.peer.Key, "peer-key-file", "", "private key of --peer-cert-file")
	flags.StringVar(&s.peerNames, "peer-allowed-names", "",
		"n1,n2: accept only nodes whose certificate has one of these\n"+
			"names; else all of --peer-ca-file")
	flags.BoolVar(&s.plainAllowed, "allow-plaintext", false,
		"also accept connections without TLS, while a cluster is\nswitched to it")
}

// clientTLS is the TLS configuration of the port for clients.
type clientTLS struct {
	files certs.Files
	// auto creates a certificate in the data directory.
	auto         bool
	options      certs.ServerOptions
	plainAllowed bool
}

func (c *clientTLS) enabled() bool { return c.auto || c.files.Cert != "" }

// forClients returns the TLS configuration of the client port, or all errors.
func (s *tlsOptions) forClients(durability string) (clientTLS, error) {
	c := clientTLS{files: s.client, auto: s.auto, plainAllowed: s.plainAllowed}
	suites, err := certs.CipherSuites(notation.List(s.cipherSuites))
	c.options = certs.ServerOptions{
		CertRequired: s.certRequired, MinVersion: tls.VersionTLS12, CipherSuites: suites,
	}
	if s.minVersion.value == "1.3" {
		c.options.MinVersion = tls.VersionTLS13
	}
	var problems []error
	if err != nil {
		problems = append(problems, fmt.Errorf("--cipher-suites: %w", err))
	}
	refuse := func(wrong bool, text string) {
		if wrong {
			problems = append(problems, errors.New(text))
		}
	}
	refuse((s.client.Cert == "") != (s.client.Key == ""),
		"--cert-file and --key-file go together")
	refuse(s.auto && s.client.Cert != "",
		"--auto-tls makes a certificate: leave it out, or --cert-file")
	refuse(s.auto && durability == "memory",
		"--auto-tls keeps its certificate in the data directory, which --durability memory has "+
			"not: give --cert-file and --key-file")
	refuse(s.certRequired && s.client.Authority == "",
		"--client-cert-required needs --client-ca-file")
	needsTLS := func(flag string, given bool) {
		refuse(given && !c.enabled(),
			"--"+flag+" is for TLS: give --cert-file and --key-file as well")
	}
	needsTLS("client-ca-file", s.client.Authority != "")
	needsTLS("tls-min-version", s.minVersion.value != "1.2")
	needsTLS("cipher-suites", s.cipherSuites != "")
	refuse(s.plainAllowed && !c.enabled() && s.peer.Authority == "",
		"--allow-plaintext is for TLS: give --cert-file and --key-file, or --peer-ca-file")
	if len(problems) == 0 {
		_, err := certs.Load(s.client)
		return c, err
	}
	return c, errors.Join(problems...)
}

// peerTLS is the TLS configuration between the nodes. Without an authority they use
// none.
type peerTLS struct {
	files        certs.Files
	allowedNames []string
	plainAllowed bool
}

func (p *peerTLS) enabled() bool { return p.files.Authority != "" }

// forPeers returns the TLS configuration of the peer port, or all errors.
func (s *tlsOptions) forPeers() (peerTLS, error) {
	p := peerTLS{
		files: s.peer, allowedNames: notation.List(s.peerNames), plainAllowed: s.plainAllowed,
	}
	if s.peer.Cert == "" && s.peer.Key == "" && p.enabled() {
		p.files.Cert, p.files.Key = s.client.Cert, s.client.Key
	}
	switch {
	case !p.enabled() && (s.peer.Cert != "" || s.peer.Key != "" || s.peerNames != ""):
		return p, errors.New("nodes speak TLS only with --peer-ca-file, which says whose " +
			"certificates count")
	case (p.files.Cert == "") != (p.files.Key == ""):
		return p, errors.New("--peer-cert-file and --peer-key-file go together")
	case p.enabled() && p.files.Cert == "":
		return p, errors.New("--peer-ca-file needs a certificate to show to the other nodes: " +
			"give --peer-cert-file and --peer-key-file, or --cert-file and --key-file")
	}
	_, err := certs.Load(p.files)
	return p, err
}
