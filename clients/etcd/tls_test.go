package etcd

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// rereadTime is longer than a node takes to read changed certificates.
const rereadTime = time.Minute

// certCommand runs miruvor cert in a directory.
func certCommand(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.Command(programs.miruvor, append([]string{"cert", "--dir", dir}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// secured is Miruvor with TLS for clients and between nodes, by certificates in a directory.
type secured struct{ dir string }

func (s secured) command(shape shape, m member, all []member) (program string, args []string) {
	in := func(name string) string { return filepath.Join(s.dir, name) }
	program, args = miruvor{}.command(shape, m, all)
	return program, append(args, "--cert-file", in(m.name+".crt"), "--key-file", in(m.name+".key"),
		"--client-ca-file", in("ca.crt"), "--peer-ca-file", in("ca.crt"), "--client-cert-required")
}

// TestTLS: etcd's clients speak TLS with a cluster that requires certificates everywhere, and
// notice nothing when a node gets a new one.
func TestTLS(t *testing.T) {
	if os.Getenv(endpointsVariable) != "" {
		t.Skip("the cluster is external")
	}
	t.Parallel()
	dir := t.TempDir()
	certCommand(t, dir, "authority")
	certCommand(t, dir, "client", "alice")
	for i := range 3 {
		certCommand(t, dir, "node", fmt.Sprintf("n%d", i+1))
	}
	in := func(name string) string { return filepath.Join(dir, name) }
	own, err := tls.LoadX509KeyPair(in("alice.crt"), in("alice.key"))
	if err != nil {
		t.Fatal(err)
	}
	authority, err := os.ReadFile(in("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(authority)

	c := &cluster{shape: shape{name: "tls", nodes: 3}, tls: config}
	defer c.stop()
	if err := c.start(secured{dir}, t.TempDir()); err != nil {
		t.Fatal(err)
	}
	client, err := clientv3.New(clientv3.Config{
		Endpoints: c.endpoints, TLS: config, Logger: zap.NewNop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := testContext(t)
	if _, err := client.Put(ctx, "greeting", "hello"); err != nil {
		t.Fatal(err)
	}

	ctl := exec.CommandContext(ctx, programs.etcdctl, "--endpoints", strings.Join(c.endpoints, ","),
		"--cacert", in("ca.crt"), "--cert", in("alice.crt"), "--key", in("alice.key"),
		"get", "greeting")
	if out, err := ctl.CombinedOutput(); err != nil || string(out) != "greeting\nhello\n" {
		t.Errorf("etcdctl: %v, %s", err, out)
	}
	// A client of its own for HTTP, which could speak HTTP/2 as well.
	web := http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}}
	response, err := web.Post(c.endpoints[0]+"/v3/kv/range", "application/json",
		strings.NewReader(`{"key":"Z3JlZXRpbmc="}`))
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("JSON: %s", response.Status)
	}
	rotate(ctx, t, client, func() { certCommand(t, dir, "renew", in("n1.crt")) },
		strings.TrimPrefix(c.endpoints[0], "https://"), in("n1.crt"), config)
}

// rotate changes a node's certificate under load. It returns once new connections get it.
func rotate(
	ctx context.Context, t *testing.T, client *clientv3.Client, renew func(),
	address, path string, config *tls.Config,
) {
	ctx, cancel := context.WithTimeout(ctx, rereadTime)
	defer cancel()
	done := make(chan struct{})
	var load sync.WaitGroup
	load.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			if _, err := client.Put(ctx, "n", fmt.Sprint(i)); err != nil {
				t.Errorf("put %d: %v", i, err)
				return
			}
		}
	})
	defer load.Wait()
	defer close(done)
	renew()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	block, _ := pem.Decode(text)
	for {
		dialer := tls.Dialer{Config: config}
		conn, err := dialer.DialContext(ctx, "tcp", address)
		if err != nil {
			t.Fatal(errors.Join(err, ctx.Err()))
		}
		shown := conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Raw
		conn.Close()
		if bytes.Equal(shown, block.Bytes) {
			return
		}
		pause(ctx, afterFailure)
	}
}
