package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// TLS has the certificate that all nodes show to clients and to each other, and one for clients,
// as files.
type TLS struct {
	Cert, Key, Authority  string
	ClientCert, ClientKey string
	// Mutual makes the nodes refuse clients without a certificate. Of each other they always
	// require one.
	Mutual bool
}

// MakeTLS makes the certificates with a binary of Miruvor, in a directory.
func MakeTLS(miruvor, dir string, mutual bool) (*TLS, error) {
	for _, args := range [][]string{
		{"authority"}, {"node", "node", "127.0.0.1"}, {"client", "client"},
	} {
		cmd := exec.Command(miruvor, append([]string{"cert", "--dir", dir}, args...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("miruvor cert: %w: %s", err, out)
		}
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	return &TLS{
		Cert: in("node.crt"), Key: in("node.key"), Authority: in("ca.crt"),
		ClientCert: in("client.crt"), ClientKey: in("client.key"), Mutual: mutual,
	}, nil
}

// Client returns the settings of a client, which verifies the nodes. It shows its certificate only
// if they require one.
func (t *TLS) Client() (*tls.Config, error) {
	authority, err := os.ReadFile(t.Authority)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	if !config.RootCAs.AppendCertsFromPEM(authority) {
		return nil, fmt.Errorf("cluster: %s has no certificate", t.Authority)
	}
	if !t.Mutual {
		return config, nil
	}
	own, err := tls.LoadX509KeyPair(t.ClientCert, t.ClientKey)
	config.Certificates = []tls.Certificate{own}
	return config, err
}
