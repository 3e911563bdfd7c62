package portmux

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
)

// TLS configures TLS for a Mux, which then detects the protocol on the decrypted stream.
type TLS struct {
	// Config has at least a certificate.
	Config *tls.Config
	// PlainAllowed also accepts connections without TLS.
	PlainAllowed bool
}

// Plain marks a listener as plaintext: the Mux serves it without TLS even if Mux.TLS is set.
func Plain(listener net.Listener) net.Listener { return plainListener{Listener: listener} }

// Either marks a listener on which each client chooses between TLS and plaintext.
func Either(listener net.Listener) net.Listener { return plainListener{listener, true} }

type plainListener struct {
	net.Listener
	alsoTLS bool
}

// tlsOf returns the TLS of a listener, nil if it has none.
func (m *Mux) tlsOf(listener net.Listener) *TLS {
	switch plain, ok := listener.(plainListener); {
	case !ok || m.TLS == nil:
		return m.TLS
	case plain.alsoTLS:
		return &TLS{Config: m.TLS.Config, PlainAllowed: true}
	}
	return nil
}

// Errors for a client that disagrees with the port about using TLS.
var (
	ErrPlain = errors.New("the client speaks plain HTTP or gRPC, and this port speaks TLS")
	ErrTLS   = errors.New("the client speaks TLS, and this port does not")
)

// handshakeRecord is the first byte that a TLS client sends (RFC 8446, 5.1). No request of
// HTTP begins with it.
const handshakeRecord = 0x16

// startTLS reads the first byte of conn and does the handshake if the client begins one. It
// returns the connection to read from. plain says that there is no TLS.
func (t *TLS) startTLS(conn net.Conn) (opened net.Conn, plain bool, err error) {
	first := make([]byte, 1)
	if _, err := io.ReadFull(conn, first); err != nil {
		return nil, false, err
	}
	whole := &muxConn{Conn: conn, head: first}
	if first[0] != handshakeRecord {
		return whole, true, nil
	}
	secured := tls.Server(whole, t.Config)
	if err := secured.Handshake(); err != nil {
		awaitClose(conn)
		return nil, false, &HandshakeError{err}
	}
	return secured, false, nil
}

// HandshakeError is a failed TLS handshake.
type HandshakeError struct{ cause error }

func (e *HandshakeError) Error() string { return e.cause.Error() }

func (e *HandshakeError) Unwrap() error { return e.cause }
