package certs

import (
	"crypto/tls"
)

// ClientOptions configure the TLS of a program that calls a server.
type ClientOptions struct {
	// Files has the client's own certificate, if it has one, and the authority of the
	// server's certificate. Without an authority, the machine's authorities count.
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
