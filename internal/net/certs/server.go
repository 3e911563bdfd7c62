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
	// always verified. Without a CA, the system roots are used.
	CertRequired bool
	AllowedNames Names
	Revoked      *RevocationList
	// MinVersion is tls.VersionTLS12 or higher; 0 is TLS 1.2. A MaxVersion of 0 is the newest.
	MinVersion, MaxVersion uint16
	// CipherSuites are the suites for TLS 1.2; nil is Go's choice.
	CipherSuites []uint16
}

// ALPN protocol names (RFC 7301).
const (
	protocolHTTP1 = "http/1.1"
	protocolHTTP2 = "h2"
)

// ServerConfig returns the configuration of the client port. A client that offers HTTP/2 gets it:
// a proxy offers HTTP/1.1 too, but can't send gRPC with that.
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
			case slices.Contains(hello.SupportedProtos, protocolHTTP2):
				return configs.http2, nil
			case slices.Contains(hello.SupportedProtos, protocolHTTP1):
				return configs.http1, nil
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
		Certificates:     []tls.Certificate{*set.Cert},
		MinVersion:       max(o.MinVersion, tls.VersionTLS12),
		MaxVersion:       o.MaxVersion,
		VerifyConnection: o.verify,
		CipherSuites:     o.CipherSuites,
		// Large records take fewer system calls.
		DynamicRecordSizingDisabled: true,
	}
	if set.Authority != nil || o.CertRequired {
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

// verify checks that a client's certificate, if it has one, is allowed and not revoked.
func (o *ServerOptions) verify(state tls.ConnectionState) error {
	chain := state.PeerCertificates
	if len(chain) == 0 {
		return nil
	}
	if !o.AllowedNames.allow(chain[0]) {
		return o.AllowedNames.refuse(chain[0])
	}
	return o.Revoked.Check(chain)
}
