package node

import (
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// testAuthority signs for nodes and clients alike.
type testAuthority struct {
	t      *testing.T
	file   string
	signer *certs.Set
	// plain leaves out the extended key usages, as openssl does by default.
	plain bool
	// ownTool leaves the certificates as miruvor cert makes them.
	ownTool bool
}

func newTestAuthority(t *testing.T) *testAuthority {
	a := &testAuthority{t: t}
	files := a.newFiles()
	a.must(certs.MakeAuthority(files, certs.Request{Name: "ca", Lifetime: time.Hour}))
	signer, err := certs.LoadSigner(files)
	a.must(err)
	a.file, a.signer = files.Cert, signer
	return a
}

func (a *testAuthority) must(err error) {
	if a.t.Helper(); err != nil {
		a.t.Fatal(err)
	}
}

func (a *testAuthority) newFiles() certs.Files {
	path := filepath.Join(a.t.TempDir(), "tls")
	return certs.Files{Cert: path + ".crt", Key: path + ".key", Authority: a.file}
}

func (a *testAuthority) issue(name string, hosts ...string) *certs.Peers {
	files := a.newFiles()
	request := certs.Request{Name: name, Hosts: hosts, Lifetime: time.Hour}
	a.must(certs.Make(files, a.signer, request))
	if !a.ownTool {
		set, err := certs.Load(files)
		a.must(err)
		cert, ca := set.Cert.Leaf, a.signer.Cert
		if cert.BasicConstraintsValid = true; a.plain {
			cert.ExtKeyUsage = nil
		}
		der, err := x509.CreateCertificate(rand.Reader, cert, ca.Leaf, cert.PublicKey,
			ca.PrivateKey)
		a.must(err)
		text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
		a.must(os.WriteFile(files.Cert, text, 0o600))
	}
	source, err := certs.NewSource(files, "peer", slog.New(slog.DiscardHandler))
	a.must(err)
	return &certs.Peers{Source: source, ClientAuthority: a.file}
}

// startWithUsers starts a node for each certificate, and enables authentication.
func startWithUsers(t *testing.T, peers ...*certs.Peers) *testCluster {
	c := startWithTLS(t, peers...)
	users := auth.NewKeeper(c.nodes[0], slog.New(slog.DiscardHandler), auth.Policy{})
	defer users.Close()
	for _, change := range []auth.Change{
		auth.AddUser("root", nil), auth.GrantRole("root", auth.Root), auth.Enable([]byte("key")),
	} {
		if err := users.Change(t.Context(), change); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func startWithTLS(t *testing.T, peers ...*certs.Peers) *testCluster {
	c := planCluster(t, len(peers), Cluster{Shards: 1}, Config{Durability: DurabilityOS})
	for i := range peers {
		c.configs[i].Cluster.TLS = peers[i]
		c.start(i)
	}
	c.awaitAll()
	return c
}

// wantRefusal asks to join, and requires a refusal for a reason.
func (c *testCluster) wantRefusal(self wire.Node, with *certs.Peers, reason string) {
	c.t.Helper()
	opts := transport.Options{Self: self, TLS: with, Formats: peerFormats}
	_, err := transport.AskToJoin(c.t.Context(), opts, c.configs[0].Listen, false)
	if err == nil || !strings.Contains(err.Error(), reason) {
		c.t.Errorf("%s at %s asks to join: %v, want %q", self.Name, self.Peer, err, reason)
	}
}

func (c *testCluster) tellsMap(to *certs.Peers) bool {
	opts := transport.Options{Cluster: c.nodes[0].Standing().Cluster, TLS: to}
	_, _, err := transport.AskForReport(c.t.Context(), opts, c.configs[0].Listen)
	return err == nil
}

const nodeHost, clientHost = "127.0.0.1", "127.0.0.2"

// TestClientIsNoPeer: the nodes have certificates without usages, and not with their names.
func TestClientIsNoPeer(t *testing.T) {
	suite.SkipIfQuick(t)
	t.Parallel()
	a := newTestAuthority(t)
	a.plain = true
	c := startWithUsers(t, a.issue("a", nodeHost), a.issue("b", nodeHost), a.issue("c", nodeHost))
	c.stop(2)
	for _, a.plain = range []bool{true, false} {
		app := a.issue("app", clientHost)
		c.wantRefusal(wire.Node{Name: "app", Peer: clientHost + ":1"}, app, "only root")
		c.wantRefusal(wire.Node{Name: "n3", Peer: clientHost + ":1"}, app, "only root")
		c.wantRefusal(wire.Node{Name: "n3", Peer: c.configs[2].Listen}, app, "is not valid for")
		if c.tellsMap(app) {
			t.Error("a client got the map")
		}
	}
	named := a.issue("n3", clientHost)
	c.wantRefusal(wire.Node{Name: "n3", Peer: clientHost + ":1"}, named, "only root")
	if !c.tellsMap(c.configs[2].Cluster.TLS) || c.tellsMap(named) {
		t.Error("a member got no map, or a client with its name did")
	}

	// With the settings of a founder, a node connects without asking to join.
	own := c.configs[2].Cluster.TLS
	c.configs[2].Cluster.TLS = a.issue("app", clientHost)
	c.start(2)
	c.awaitProblem(2, "only root")
	c.stop(2)
	c.configs[2].Cluster.TLS = own
	c.start(2)
	c.awaitAll()
}

// awaitProblem waits until a node can't connect to a peer for a reason.
func (c *testCluster) awaitProblem(i int, reason string) {
	c.t.Helper()
	for begin := time.Now(); time.Since(begin) < patience; <-time.After(10 * time.Millisecond) {
		st, _ := c.nodes[i].Status(c.t.Context())
		for _, n := range st.Nodes {
			if strings.Contains(n.Problem, reason) {
				return
			}
		}
	}
	c.t.Fatalf("node %d is not refused with %q", i, reason)
}

func TestPeersWithoutUsers(t *testing.T) {
	t.Parallel()
	a := newTestAuthority(t)
	c := startWithTLS(t, a.issue("n1", nodeHost))
	i := c.planJoin("n2")
	c.configs[i].Cluster.TLS = a.issue("n2", nodeHost)
	c.start(i)
	a.plain = true
	c.wantRefusal(wire.Node{Name: "app", Peer: clientHost + ":1"}, a.issue("app", clientHost),
		"lacks the extended key usages")
	if c.tellsMap(a.issue("app")) {
		t.Error("a certificate without a host got the map")
	}
}

// TestCertificateProvesNode: such a node joins without root.
func TestCertificateProvesNode(t *testing.T) {
	t.Parallel()
	a, other := newTestAuthority(t), newTestAuthority(t)
	for name, set := range map[string]func(*certs.Peers){
		"shared":  func(*certs.Peers) {},
		"allowed": func(p *certs.Peers) { p.AllowedNames = []string{"cn:allowed"} },
		"apart":   func(p *certs.Peers) { p.ClientAuthority = other.file },
	} {
		first, second := a.issue("shared", nodeHost), a.issue(name, nodeHost)
		set(first)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startWithUsers(t, first)
			i := c.planJoin("n2")
			c.configs[i].Cluster.TLS = second
			c.start(i)
			c.awaitAll()
		})
	}
}

// A certificate of miruvor cert node is no client's, so its node joins without root.
func TestNodeCertificateJoinsWithUsers(t *testing.T) {
	t.Parallel()
	a := newTestAuthority(t)
	a.ownTool = true
	c := startWithUsers(t, a.issue("n1", "127.0.0.1"))
	i := c.planJoin("n2")
	c.configs[i].Cluster.TLS = a.issue("n2", "127.0.0.1")
	c.start(i)
	c.awaitAll()
	a.ownTool = false
	app := wire.Node{Name: "app", Peer: freeAddr(t)}
	c.wantRefusal(app, a.issue("app", "127.0.0.1"), "only root")
}
