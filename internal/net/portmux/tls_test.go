package portmux

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

func selfSigned(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// serveTCP serves a port. It returns its address and the errors of its clients.
func serveTCP(t *testing.T, config *TLS) (address string, problems chan error) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	problems = make(chan error, 10)
	m := New(listener, ConnsMax(0, 0))
	m.TLS, m.OnClientError = config, func(_ net.Addr, err error) { problems <- err }
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "hello")
	})}
	go func() { _ = m.Serve() }()
	go func() { _ = server.Serve(m.HTTP1()) }()
	t.Cleanup(func() { _ = errors.Join(m.Close(), server.Close()) })
	return listener.Addr().String(), problems
}

func get(ctx context.Context, url string) (string, error) {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	defer transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Client{Transport: transport}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.Status + " " + string(body), err
}

// TestPlainListener: one listener of a port speaks no TLS, the other does.
func TestPlainListener(t *testing.T) {
	var listeners []net.Listener
	for range 2 {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		listeners = append(listeners, listener)
	}
	m := New(Plain(listeners[0]), ConnsMax(0, 0))
	m.Add(listeners[1])
	m.TLS = &TLS{Config: &tls.Config{Certificates: []tls.Certificate{selfSigned(t)}}}
	server := &http.Server{Handler: http.NotFoundHandler()}
	served := make(chan error)
	go func() { served <- m.Serve() }()
	go func() { _ = server.Serve(m.HTTP1()) }()
	plain, secured := listeners[0].Addr().String(), listeners[1].Addr().String()
	for url, want := range map[string]string{
		"http://" + plain:    "404 Not Found 404 page not found\n",
		"https://" + secured: "404 Not Found 404 page not found\n",
		"http://" + secured:  "400 Bad Request this port speaks TLS: use https://\n",
	} {
		if got, err := get(t.Context(), url); got != want {
			t.Errorf("%s answers %q, %v", url, got, err)
		}
	}
	if got, err := get(t.Context(), "https://"+plain); err == nil {
		t.Errorf("a listener without TLS answers https with %q", got)
	}
	if err := errors.Join(m.Close(), server.Close()); err != nil {
		t.Error(err)
	}
	if err := <-served; !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
	for _, address := range []string{plain, secured} {
		if conn, err := net.Dial("tcp", address); err == nil {
			_ = conn.Close()
			t.Errorf("%s still listens", address)
		}
	}
}

// TestTLSPort: clients without TLS are told to use it, in their own protocol.
func TestTLSPort(t *testing.T) {
	config := &tls.Config{Certificates: []tls.Certificate{selfSigned(t)}}
	address, problems := serveTCP(t, &TLS{Config: config})
	if got, err := get(t.Context(), "https://"+address); got != "200 OK hello" {
		t.Errorf("%q, %v", got, err)
	}
	got, err := get(t.Context(), "http://"+address)
	if got != "400 Bad Request this port speaks TLS: use https://\n" {
		t.Errorf("%q, %v", got, err)
	}
	if err := <-problems; !errors.Is(err, ErrPlain) {
		t.Error(err)
	}
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	err = conn.Invoke(t.Context(), "/etcdserverpb.KV/Range", &emptypb.Empty{}, &emptypb.Empty{})
	if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "https://") {
		t.Errorf("gRPC: %v", err)
	}
	if err := <-problems; !errors.Is(err, ErrPlain) {
		t.Error(err)
	}
	// One that does not trust the certificate ends the handshake.
	if _, err := tls.Dial("tcp", address, nil); err == nil {
		t.Error("the certificate was trusted")
	}
	if _, ok := errors.AsType[*HandshakeError](<-problems); !ok {
		t.Error("the handshake has not failed")
	}
}

// TestPlainPort: a client with TLS fails at once, and the server is told.
func TestPlainPort(t *testing.T) {
	address, problems := serveTCP(t, nil)
	_, err := get(t.Context(), "https://"+address)
	if err == nil || !strings.Contains(err.Error(), "HTTP response to HTTPS client") {
		t.Error(err)
	}
	if err := <-problems; !errors.Is(err, ErrTLS) {
		t.Error(err)
	}
}

// TestPlainAllowed: both work while a port is switched to TLS.
func TestPlainAllowed(t *testing.T) {
	config := &tls.Config{Certificates: []tls.Certificate{selfSigned(t)}}
	address, _ := serveTCP(t, &TLS{Config: config, PlainAllowed: true})
	for _, scheme := range []string{"http://", "https://"} {
		if got, err := get(t.Context(), scheme+address); got != "200 OK hello" {
			t.Errorf("%s: %q, %v", scheme, got, err)
		}
	}
}
