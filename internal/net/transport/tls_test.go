package transport

import (
	"crypto/tls"
	"log/slog"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// testCerts creates certificates of one authority.
type testCerts struct {
	dir    string
	signer *certs.Set
}

func newTestCerts(t *testing.T) *testCerts {
	t.Helper()
	c := &testCerts{dir: t.TempDir()}
	err := certs.MakeAuthority(c.files("ca"), certs.Request{Name: "ca", Lifetime: time.Hour})
	if err == nil {
		c.signer, err = certs.LoadSigner(c.files("ca"))
	}
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (c *testCerts) files(name string) certs.Files {
	path := filepath.Join(c.dir, name)
	return certs.Files{
		Cert: path + ".crt", Key: path + ".key", Authority: filepath.Join(c.dir, "ca.crt"),
	}
}

// peers returns the TLS settings of a node with a new certificate; without hosts it is
// a client's.
func (c *testCerts) peers(t *testing.T, name string, hosts ...string) *certs.Peers {
	t.Helper()
	files := c.files(name)
	r := certs.Request{Name: name, Hosts: hosts, Lifetime: time.Hour}
	if err := certs.Make(files, c.signer, r); err != nil {
		t.Fatal(err)
	}
	source, err := certs.NewSource(files, "peer", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return &certs.Peers{Source: source}
}

// certOf returns the name in the certificate on node 1's connection to a peer.
func (s *trio) certOf(id kv.NodeID) string {
	p := s.nodes[0].peer(id)
	p.mu.Lock()
	defer p.mu.Unlock()
	if c, ok := p.out.raw.(*tls.Conn); ok {
		return c.ConnectionState().PeerCertificates[0].Subject.CommonName
	}
	return ""
}

// TestDetourWithTLS: the two ends of a detour check each other's certificates, not the
// relay's.
func TestDetourWithTLS(t *testing.T) { testDetour(t, newTrioWithTLS) }

// connectPair connects two nodes over TCP. It returns once node 1's problem with node 2
// contains want, "" for a connection, and the log contains wantLog, or after a long
// time. said is node 1's last problem.
func connectPair(t *testing.T, one, two *certs.Peers, want, wantLog string) (said, log string) {
	t.Helper()
	lines := &logLines{}
	listen := func(id kv.NodeID, with *certs.Peers) *Transport {
		return start(t, Options{
			Cluster: 7, Self: node(id), Listen: "127.0.0.1:0", Handler: &recorder{}, TLS: with,
			Logger: lines.logger().With("node", id),
		})
	}
	a, b := listen(1, one), listen(2, two)
	nodes := []wire.Node{node(1), node(2)}
	nodes[0].Peer, nodes[1].Peer = a.Addr().String(), b.Addr().String()
	b.SetPeers(nodes)
	a.SetPeers(nodes)
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		said, log = problem(a, 2), lines.text()
		isWanted := want == "" && a.Connected(2) || want != "" && strings.Contains(said, want)
		if isWanted && strings.Contains(log, wantLog) {
			return want, log
		}
		runtime.Gosched()
	}
	return said, log
}

// TestPeersWithoutTrust: nodes connect only to nodes with a certificate of their
// authority that is a node's and has an allowed name.
func TestPeersWithoutTrust(t *testing.T) {
	for name, test := range map[string]struct {
		one, two func(t *testing.T, c *testCerts) *certs.Peers
		// problem is node 1's problem, log is in either log; "" is none.
		problem, log string
	}{
		"both": {node1, node2, "", ""},
		"other authority": {
			func(t *testing.T, _ *testCerts) *certs.Peers { return node1(t, newTestCerts(t)) },
			node2,
			"that is not known here", "that is not known here",
		},
		"client's certificate": {
			func(t *testing.T, c *testCerts) *certs.Peers { return c.peers(t, "alice") }, node2,
			"refuses this side's certificate", "the certificate of alice is a client's",
		},
		"name not allowed": {
			node1, allowing("n2", "n3"),
			"refuses this side's certificate", "is of n1 (127.0.0.1), and allowed are n2, n3",
		},
		"host is no common name": {
			node1, allowing("cn:n2", "cn:127.0.0.1"), "refuses this side's certificate", "allowed",
		},
		"common name is no host": {
			node1, allowing("host:n1"), "refuses this side's certificate", "allowed",
		},
		"one is plain": {
			func(*testing.T, *testCerts) *certs.Peers { return nil }, node2,
			"n2 speaks TLS, and the other node does not", "and the other node does not",
		},
		"two is plain": {
			node1, func(*testing.T, *testCerts) *certs.Peers { return nil },
			"does not speak TLS", "it speaks TLS, and n2 does not",
		},
		"one is plain, which is allowed": {
			func(*testing.T, *testCerts) *certs.Peers { return nil }, plainAllowed(node2), "", "",
		},
		"two is plain, which is allowed": {
			plainAllowed(node1), func(*testing.T, *testCerts) *certs.Peers { return nil }, "", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCerts(t)
			said, log := connectPair(t, test.one(t, c), test.two(t, c), test.problem, test.log)
			if said != test.problem {
				t.Errorf("node 1 says %q, want %q", said, test.problem)
			}
			if !strings.Contains(log, test.log) {
				t.Errorf("the log lacks %q:\n%s", test.log, log)
			}
		})
	}
}

func node1(t *testing.T, c *testCerts) *certs.Peers { return c.peers(t, "n1", "127.0.0.1") }
func node2(t *testing.T, c *testCerts) *certs.Peers { return c.peers(t, "n2", "127.0.0.1") }

func allowing(names ...string) func(*testing.T, *testCerts) *certs.Peers {
	return func(t *testing.T, c *testCerts) *certs.Peers {
		p := node2(t, c)
		p.AllowedNames = names
		return p
	}
}

func plainAllowed(
	of func(*testing.T, *testCerts) *certs.Peers,
) func(*testing.T, *testCerts) *certs.Peers {
	return func(t *testing.T, c *testCerts) *certs.Peers {
		p := of(t, c)
		p.PlainAllowed = true
		return p
	}
}
