package server

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/server/config"
)

// guestBook is a ready fake store that records the client certificate of each
// transaction.
type guestBook struct {
	*kvfake.Store
	mu     sync.Mutex
	guests []string
	// holders has the accounts that had the transactions in flight.
	holders []string
	ledger  *admission.Ledger
}

// Txn implements kv.Store.
func (g *guestBook) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	name := "nobody"
	if cert := certs.ClientCert(ctx); cert != nil {
		name = cert.Subject.CommonName
	}
	g.mu.Lock()
	g.guests = append(g.guests, name)
	for _, h := range g.ledger.Holders() {
		if h.Requests > 0 && !slices.Contains(g.holders, h.Name) {
			g.holders = append(g.holders, h.Name)
		}
	}
	g.mu.Unlock()
	return g.Store.Txn(ctx, req)
}

// Ledger implements auth.Sharer.
func (g *guestBook) Ledger() *admission.Ledger { return g.ledger }

// makeCertificates creates an authority, a node's certificate and a client's in a
// directory.
func makeCertificates(t *testing.T, dir string) (node, client certs.Files) {
	t.Helper()
	files := func(name string) certs.Files {
		return certs.Files{
			Cert: filepath.Join(dir, name+".crt"), Key: filepath.Join(dir, name+".key"),
			Authority: filepath.Join(dir, "ca.crt"),
		}
	}
	ca := files("ca")
	if err := certs.MakeAuthority(ca, certs.Request{Name: "ca", Lifetime: time.Hour}); err != nil {
		t.Fatal(err)
	}
	signer, err := certs.LoadSigner(ca)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []certs.Request{
		{Name: "n1", Hosts: []string{"localhost", "127.0.0.1"}, Lifetime: time.Hour},
		{Name: "alice", Lifetime: time.Hour},
	} {
		if err := certs.Make(files(r.Name), signer, r); err != nil {
			t.Fatal(err)
		}
	}
	return files("n1"), files("alice")
}

// TestOnePortForAllOverTLS: gRPC, HTTP/1.1 and clients that also offer HTTP/2 get the
// same keys, and the store gets their certificates, except by etcd's JSON API.
func TestOnePortForAllOverTLS(t *testing.T) {
	node, alice := makeCertificates(t, t.TempDir())
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	store := &guestBook{Store: kvfake.New(), ledger: admission.NewLedger(admission.Config{})}
	c := &config.Resolved{ClientTLS: config.ClientTLS{Files: node}}
	c.Auth.Sharer = store
	c.Node.Logger = slog.New(slog.DiscardHandler)
	failed := make(chan error, 1)
	clients, err := newClientServer(store, c, on(listener), prometheus.NewRegistry(), failed)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := clients.stop(time.Minute); err != nil {
			t.Error(err)
		}
	}()
	url := "https://" + listener.Addr().String()
	options := certs.ClientOptions{Files: alice}
	withCert, err := options.Config()
	if err != nil {
		t.Fatal(err)
	}
	etcd, err := clientv3.New(clientv3.Config{
		Endpoints: []string{url}, TLS: withCert, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer etcd.Close()
	if _, err := etcd.Put(t.Context(), "greeting", "hello"); err != nil {
		t.Fatal(err)
	}
	for i, route := range []string{"PUT /v1/kv/a", "PUT /v1/kv/a", "POST /v3/kv/txn"} {
		method, path, _ := strings.Cut(route, " ")
		withHTTP2 := i != 1
		transport := &http.Transport{
			TLSClientConfig:   &tls.Config{RootCAs: withCert.RootCAs},
			ForceAttemptHTTP2: withHTTP2,
		}
		if withHTTP2 {
			transport.TLSClientConfig.Certificates = withCert.Certificates
		}
		req, err := http.NewRequestWithContext(t.Context(), method, url+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := (&http.Client{Transport: transport}).Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode/100 != 2 || (resp.ProtoMajor == 2) != withHTTP2 {
			t.Errorf("HTTP/2 %v: %s over %s", withHTTP2, resp.Status, resp.Proto)
		}
		transport.CloseIdleConnections()
	}
	if want := []string{"alice", "alice", "nobody", "nobody"}; !slices.Equal(store.guests, want) {
		t.Errorf("certificates of %q, want %q", store.guests, want)
	}
	want := []string{`certificate "alice"`, "address 127.0.0.1"}
	if !slices.Equal(store.holders, want) {
		t.Errorf("the callers are %q, want %q", store.holders, want)
	}
}
