package ctl

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/net/certs"
)

// TestSourceRefuses: an import reports wrong TLS settings before it starts.
func TestSourceRefuses(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node := certs.Files{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key")}
	request := certs.Request{Name: "n1", Hosts: []string{"127.0.0.1"}, Lifetime: time.Hour}
	if err := certs.Make(node, nil, request); err != nil {
		t.Fatal(err)
	}
	node.Authority = node.Cert
	set, err := certs.Load(node)
	if err != nil {
		t.Fatal(err)
	}
	secured := serveConns(t, func(conn net.Conn) {
		server := tls.Server(conn, &tls.Config{
			Certificates: []tls.Certificate{*set.Cert}, ClientCAs: set.Authority,
			ClientAuth: tls.RequireAndVerifyClientCert,
		})
		if _, isPlain := errors.AsType[tls.RecordHeaderError](server.Handshake()); !isPlain {
			_, _ = io.Copy(io.Discard, conn) // until the client has read the alert
		}
	})
	plain := serveConns(t, func(conn net.Conn) {
		text := make([]byte, 3)
		if _, err := io.ReadFull(conn, text); err == nil && string(text) == "PRI" {
			_, _ = io.WriteString(conn, "\x00\x00\x00\x04\x00\x00\x00\x00\x00") // settings
			_, _ = io.Copy(io.Discard, conn)
		}
	})
	for _, test := range []struct {
		endpoint  string
		cert, key string
		want      string // "" for no error
	}{
		{"https://" + secured, node.Cert, node.Key, ""},
		{"https://" + secured, "", "", "the other side requires a certificate"},
		{"http://" + secured, "", "", "if it speaks TLS, write https://"},
		{"http://" + plain, "", "", ""},
		{"https://" + plain, "", "", "write http://"},
	} {
		s := sourceFlags{
			endpoints: []string{test.endpoint}, cacert: node.Authority,
			cert: test.cert, key: test.key,
		}
		config, err := s.tls()
		if err != nil {
			t.Fatal(err)
		}
		err = s.reach(t.Context(), 10*time.Second, config)
		if (err == nil) != (test.want == "") ||
			err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s with %q: %v, want %q", test.endpoint, test.cert, err, test.want)
		}
	}
}

// serveConns serves each connection to an address until the test ends.
func serveConns(t *testing.T, serve func(net.Conn)) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				serve(conn)
			}()
		}
	}()
	return listener.Addr().String()
}
