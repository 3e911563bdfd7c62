package certs

import (
	"crypto/tls"
	"slices"
	"sync/atomic"
)

// ServerOptions configure ServerConfig.
type ServerOptions struct {
	Source *Source
	// CertRequired refuses clients without a certificate. Otherwise it is optional, but
	// always verified. It needs a CA.
	CertRequired bool
	// MinVersion is tls.VersionTLS12 or higher; 0 is TLS 1.2. CipherSuites are the
	// suites for TLS 1.2; nil is Go's choice.
	MinVersion   uint16
	CipherSuites []uint16
}

// ALPN protocol names (RFC 7301).
const (
	protocolHTTP1 = "http/1.1"
	protocolHTTP2 = "h2"
)

// ServerConfig returns the configuration of the client port. A client that offers
// HTTP/1.1 gets it: browsers and curl offer both. A client that offers only HTTP/2 uses
// gRPC.
func ServerConfig(opts ServerOptions) *tls.Config {
	var latest atomic.Pointer[serverConfigs]
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			configs := latest.Load()
			if set := opts.Source.Latest(); configs == nil || configs.set != set {
				configs = opts.configs(set)
				latest.Store(configs)
			}
			switch {
			case slices.Contains(hello.SupportedProtos, protocolHTTP1):
				return configs.http1, nil
			case slices.Contains(hello.SupportedProtos, protocolHTTP2):
				return configs.http2, nil
			}
			return configs.any, nil
		},
	}
}

// serverConfigs are the configurations for a set of certificates.
type serverConfigs struct {
	set               *Set
	http1, http2, any *tls.Config
}

func (o *ServerOptions) configs(set *Set) *serverConfigs {
	config := &tls.Config{
		Certificates: []tls.Certificate{*set.Cert},
		MinVersion:   max(o.MinVersion, tls.VersionTLS12),
		CipherSuites: o.CipherSuites,
		// Large records take fewer system calls.
		DynamicRecordSizingDisabled: true,
	}
	if set.Authority != nil {
		config.ClientCAs, config.ClientAuth = set.Authority, tls.VerifyClientCertIfGiven
		if o.CertRequired {
			config.ClientAuth = tls.RequireAndVerifyClientCert
		}
		// A resumed session would keep a certificate that is no longer accepted.
		config.SessionTicketsDisabled = true
	}
	c := &serverConfigs{set: set, any: config, http1: config.Clone(), http2: config.Clone()}
	c.http1.NextProtos = []string{protocolHTTP1}
	c.http2.NextProtos = []string{protocolHTTP2}
	return c
}
