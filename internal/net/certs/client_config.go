package certs

import (
	"crypto/tls"
)

// ClientOptions configure the TLS of a program that calls a server.
type ClientOptions struct {
	// Files holds the client's optional certificate and the CA that verifies the server.
	// Without a CA, the system roots are used.
	Files
	// InsecureSkipVerify accepts any server.
	InsecureSkipVerify bool
}

// Config reads the files. Errors name the file.
func (o *ClientOptions) Config() (*tls.Config, error) {
	set, err := Load(o.Files)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: set.Authority,
		InsecureSkipVerify: o.InsecureSkipVerify,
	}
	if set.Cert != nil {
		config.Certificates = []tls.Certificate{*set.Cert}
	}
	return config, nil
}
