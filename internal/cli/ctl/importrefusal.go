package ctl

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"golang.org/x/net/http2"

	"github.com/miruvor/miruvor/internal/net/certs"
)

// refusalTimeout is how long to wait for a server to refuse a connection.
const refusalTimeout = 300 * time.Millisecond

// checkRefusal returns the reason if a server refuses a connection after it has
// accepted it, nil if it does not.
func checkRefusal(conn net.Conn) error {
	_, isTLS := conn.(*tls.Conn)
	if err := conn.SetDeadline(time.Now().Add(refusalTimeout)); err != nil {
		return err
	}
	if !isTLS {
		// A server with TLS closes the connection after this, or answers with an alert.
		if _, err := io.WriteString(conn, http2.ClientPreface); err != nil {
			return err
		}
	}
	answer := make([]byte, len("HTTP/"))
	_, err := io.ReadFull(conn, answer)
	const alert = "\x15\x03"
	switch text := string(answer); {
	case !isTLS && (strings.HasPrefix(text, alert) || err != nil && !isTimeout(err)):
		return errors.New("it does not speak plain gRPC: if it speaks TLS, write https://")
	case isTLS && err != nil && certs.Explain(err) != err:
		return err // such as a missing certificate, which TLS 1.3 tells after the handshake
	}
	return nil
}

func isTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

// explainDial returns the reason why a server can't be reached, in plain words.
func explainDial(err error, isTLS bool) error {
	if isTLS && (errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)) {
		return errors.New("it has closed the connection in the TLS handshake; if it does not " +
			"speak TLS, write http://")
	}
	return certs.Explain(err)
}
