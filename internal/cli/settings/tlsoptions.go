package settings

import (
	"crypto/tls"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
)

// tlsOptions are the TLS settings, for clients and between nodes.
type tlsOptions struct {
	client, peer certs.Files
	peerNames    string
	certRequired bool
	auto         bool
	minVersion   *term.Choice
	cipherSuites string
	plainAllowed bool
}

func (s *tlsOptions) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	term.AddPath(flags, &s.client.Cert, "cert-file", "",
		"certificate for clients, a PEM file; the port then speaks\n"+
			"TLS. Files are read again when they change")
	term.AddPath(flags, &s.client.Key, "key-file", "", "private key of --cert-file")
	term.AddPath(flags, &s.client.Authority, "client-ca-file", "",
		"authorities that sign the certificates of clients")
	flags.BoolVar(&s.certRequired, "client-cert-required", false,
		"refuse clients without a certificate of --client-ca-file")
	flags.BoolVar(&s.auto, "auto-tls", false,
		"for trials: speak TLS with a self-signed certificate, kept\nin the data directory")
	s.minVersion = term.NewChoice("1.2", "1.3")
	term.AddChoice(cmd, s.minVersion, "tls-min-version", "",
		"oldest version of TLS that clients may speak")
	flags.StringVar(&s.cipherSuites, "cipher-suites", "",
		"cipher suites for TLS 1.2, by their names in Go and etcd;\nelse all that are secure")
	term.AddPath(flags, &s.peer.Authority, "peer-ca-file", "",
		"authorities that sign the certificates of nodes; the nodes\n"+
			"then speak TLS with each other, and all need one")
	term.AddPath(flags, &s.peer.Cert, "peer-cert-file", "",
		"certificate for the other nodes, else --cert-file")
	term.AddPath(flags, &s.peer.Key, "peer-key-file", "", "private key of --peer-cert-file")
	flags.StringVar(&s.peerNames, "peer-allowed-names", "",
		"n1,n2: accept only nodes whose certificate has one of these\n"+
			"names; else all of --peer-ca-file")
	flags.BoolVar(&s.plainAllowed, "allow-plaintext", false,
		"also accept connections without TLS, while a cluster is\nswitched to it")
}

// forClients returns the TLS configuration of the client port, or all errors.
func (s *tlsOptions) forClients(durability string) (server.ClientTLS, error) {
	c := server.ClientTLS{Files: s.client, Auto: s.auto, PlainAllowed: s.plainAllowed}
	suites, err := certs.CipherSuites(notation.List(s.cipherSuites))
	c.Options = certs.ServerOptions{
		CertRequired: s.certRequired, MinVersion: tls.VersionTLS12, CipherSuites: suites,
	}
	if s.minVersion.Value == "1.3" {
		c.Options.MinVersion = tls.VersionTLS13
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
		refuse(given && !c.Enabled(),
			"--"+flag+" is for TLS: give --cert-file and --key-file as well")
	}
	needsTLS("client-ca-file", s.client.Authority != "")
	needsTLS("tls-min-version", s.minVersion.Value != "1.2")
	needsTLS("cipher-suites", s.cipherSuites != "")
	refuse(s.plainAllowed && !c.Enabled() && s.peer.Authority == "",
		"--allow-plaintext is for TLS: give --cert-file and --key-file, or --peer-ca-file")
	if len(problems) == 0 {
		_, err := certs.Load(s.client)
		return c, err
	}
	return c, errors.Join(problems...)
}

// forPeers returns the TLS configuration of the peer port, or all errors.
func (s *tlsOptions) forPeers() (server.PeerTLS, error) {
	p := server.PeerTLS{
		Files: s.peer, AllowedNames: notation.List(s.peerNames), PlainAllowed: s.plainAllowed,
	}
	if s.peer.Cert == "" && s.peer.Key == "" && p.Enabled() {
		p.Files.Cert, p.Files.Key = s.client.Cert, s.client.Key
	}
	switch {
	case !p.Enabled() && (s.peer.Cert != "" || s.peer.Key != "" || s.peerNames != ""):
		return p, errors.New("nodes speak TLS only with --peer-ca-file, which says whose " +
			"certificates count")
	case (p.Files.Cert == "") != (p.Files.Key == ""):
		return p, errors.New("--peer-cert-file and --peer-key-file go together")
	case p.Enabled() && p.Files.Cert == "":
		return p, errors.New("--peer-ca-file needs a certificate to show to the other nodes: " +
			"give --peer-cert-file and --peer-key-file, or --cert-file and --key-file")
	}
	_, err := certs.Load(p.Files)
	return p, err
}
