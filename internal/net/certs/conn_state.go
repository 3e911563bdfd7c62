package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
)

type connStateKey struct{}

// ConnContext returns ctx with the TLS state of a connection. Servers call it for each
// new connection.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	for conn != nil {
		switch c := conn.(type) {
		case *tls.Conn:
			state := c.ConnectionState()
			return context.WithValue(ctx, connStateKey{}, &state)
		case interface{ NetConn() net.Conn }:
			conn = c.NetConn()
		default:
			return ctx
		}
	}
	return ctx
}

// WithoutTLS hides the TLS state in ctx, and with it the client's certificate.
func WithoutTLS(ctx context.Context) context.Context {
	return context.WithValue(ctx, connStateKey{}, nil)
}

func connState(ctx context.Context) *tls.ConnectionState {
	state, _ := ctx.Value(connStateKey{}).(*tls.ConnectionState)
	return state
}

// Scheme returns the scheme of a request's URL: https or http.
func Scheme(ctx context.Context) string {
	if connState(ctx) != nil {
		return "https"
	}
	return "http"
}

// ClientCert returns the client's certificate, nil if it has sent none. It was
// verified; its Subject.CommonName names the client.
func ClientCert(ctx context.Context) *x509.Certificate {
	if state := connState(ctx); state != nil && len(state.VerifiedChains) > 0 {
		return state.VerifiedChains[0][0]
	}
	return nil
}

// ClientName returns the common name in that certificate, "" if there is none.
func ClientName(ctx context.Context) string {
	if cert := ClientCert(ctx); cert != nil {
		return cert.Subject.CommonName
	}
	return ""
}
