package etcd

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// authority signs certificates with the names and uses that kubeadm gives them.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// newAuthority makes ca.crt, as kubeadm does for etcd alone.
func newAuthority(t *testing.T) *authority {
	a := &authority{t: t, dir: t.TempDir()}
	a.cert, a.key = a.sign("ca", &x509.Certificate{
		Subject: pkix.Name{CommonName: "etcd-ca"}, DNSNames: []string{"etcd-ca"},
		IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment |
			x509.KeyUsageCertSign,
	})
	return a
}

func (a *authority) path(name string) string { return filepath.Join(a.dir, name) }

// sign makes name.crt and name.key.
func (a *authority) sign(
	name string, template *x509.Certificate,
) (*x509.Certificate, *ecdsa.PrivateKey) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	template.SerialNumber = big.NewInt(time.Now().UnixNano())
	template.NotBefore, template.NotAfter = time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
	parent, signer := a.cert, a.key
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	secret, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	for path, block := range map[string]*pem.Block{
		name + ".crt": {Type: "CERTIFICATE", Bytes: der},
		name + ".key": {Type: "EC PRIVATE KEY", Bytes: secret},
	} {
		if err := os.WriteFile(a.path(path), pem.EncodeToMemory(block), 0o600); err != nil {
			a.t.Fatal(err)
		}
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		a.t.Fatal(err)
	}
	return cert, key
}

const keyUsage = x509.KeyUsageDigitalSignature | x509.KeyUsageKeyEncipherment

// client makes a client's certificate, and returns a TLS configuration with it.
func (a *authority) client(name, organization string) *tls.Config {
	subject := pkix.Name{CommonName: name}
	if organization != "" {
		subject.Organization = []string{organization}
	}
	a.sign(name, &x509.Certificate{
		Subject: subject, KeyUsage: keyUsage,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	})
	own, err := tls.LoadX509KeyPair(a.path(name+".crt"), a.path(name+".key"))
	if err != nil {
		a.t.Fatal(err)
	}
	config := &tls.Config{Certificates: []tls.Certificate{own}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(a.cert)
	return config
}

// controlPlane is a machine on which kubeadm has written the manifest of an etcd.
type controlPlane struct {
	name, client, peer, metrics string
	args                        []string
	process                     *process
}

// newControlPlane makes the certificates of a machine, and the command of its manifest. In
// place of an address of its own, each machine has ports.
func (a *authority) newControlPlane(number int, initialCluster func(own string) string,
) *controlPlane {
	a.t.Helper()
	addresses, err := freeAddrs(4)
	if err != nil {
		a.t.Fatal(err)
	}
	m := &controlPlane{
		name: fmt.Sprintf("cp%d", number), client: "https://" + addresses[0],
		peer: "https://" + addresses[1], metrics: "http://" + addresses[2],
	}
	for _, kind := range []string{"server", "peer"} {
		a.sign(m.name+"-"+kind, &x509.Certificate{
			Subject: pkix.Name{CommonName: m.name}, DNSNames: []string{"localhost", m.name},
			IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1), net.IPv6loopback}, KeyUsage: keyUsage,
			ExtKeyUsage: []x509.ExtKeyUsage{
				x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth,
			},
		})
	}
	// The order and the values are those of kubeadm 1.34 and 1.35.
	m.args = []string{
		"--advertise-client-urls=" + m.client,
		"--cert-file=" + a.path(m.name+"-server.crt"),
		"--client-cert-auth=true",
		"--data-dir=" + a.path(m.name),
		"--feature-gates=InitialCorruptCheck=true",
		"--initial-advertise-peer-urls=" + m.peer,
		"--initial-cluster=" + initialCluster(m.name+"="+m.peer),
		"--key-file=" + a.path(m.name+"-server.key"),
		"--listen-client-urls=https://" + addresses[3] + "," + m.client,
		"--listen-metrics-urls=" + m.metrics,
		"--listen-peer-urls=" + m.peer,
		"--name=" + m.name,
		"--peer-cert-file=" + a.path(m.name+"-peer.crt"),
		"--peer-client-cert-auth=true",
		"--peer-key-file=" + a.path(m.name+"-peer.key"),
		"--peer-trusted-ca-file=" + a.path("ca.crt"),
		"--snapshot-count=10000",
		"--trusted-ca-file=" + a.path("ca.crt"),
		"--watch-progress-notify-interval=5s",
	}
	if number > 1 {
		m.args = append(m.args, "--initial-cluster-state=existing")
	}
	if number == 2 { // kubeadm takes an image with the tag 0.1.0 for an etcd before 3.6
		for i, arg := range m.args {
			switch {
			case strings.HasPrefix(arg, "--feature-gates"):
				m.args[i] = "--experimental-initial-corrupt-check=true"
			case strings.HasPrefix(arg, "--watch-progress"):
				m.args[i] = "--experimental-watch-progress-notify-interval=5s"
			}
		}
	}
	return m
}

// start runs the manifest's command with another image, and waits as the startup probe does.
func (m *controlPlane) start(ctx context.Context, t *testing.T) {
	t.Helper()
	m.launch(t)
	m.awaitReady(ctx, t)
}

func (m *controlPlane) launch(t *testing.T) {
	t.Helper()
	p := newProcess(programs.miruvor, append([]string{"etcd"}, m.args...))
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	m.process = p
	t.Cleanup(func() {
		p.Kill()
		if t.Failed() {
			t.Logf("%s: %s", m.name, &p.output)
		}
	})
}

func (m *controlPlane) awaitReady(ctx context.Context, t *testing.T) {
	t.Helper()
	for m.probe("/readyz") != http.StatusOK {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s is not ready", m.name)
		}
	}
	if status := m.probe("/livez"); status != http.StatusOK {
		t.Errorf("the liveness probe of %s gets %d", m.name, status)
	}
}

func (m *controlPlane) probe(path string) int {
	response, err := http.Get(m.metrics + path)
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return response.StatusCode
}

// join does what kubeadm join does before it starts the etcd of another machine, and after.
func (a *authority) join(ctx context.Context, client *clientv3.Client, number int) *controlPlane {
	t := a.t
	t.Helper()
	var id uint64
	m := a.newControlPlane(number, func(own string) string {
		_, peer, _ := strings.Cut(own, "=")
		added, err := client.MemberAddAsLearner(ctx, []string{peer})
		for errors.Is(err, rpctypes.ErrUnhealthy) { // the member before has just joined
			time.Sleep(500 * time.Millisecond)
			added, err = client.MemberAddAsLearner(ctx, []string{peer})
		}
		if err != nil {
			t.Fatal(err)
		}
		id = added.Member.ID
		var list []string
		for _, member := range added.Members {
			if member.PeerURLs[0] == peer {
				list = append(list, own)
			} else {
				list = append(list, member.Name+"="+member.PeerURLs[0])
			}
		}
		return strings.Join(list, ",")
	})
	m.launch(t) // as in etcd, a learner is not ready
	for {
		_, err := client.MemberPromote(ctx, id)
		if err == nil {
			break
		}
		list, listErr := client.MemberList(ctx)
		if listErr != nil {
			t.Fatal(listErr)
		}
		isLearner := false
		for _, member := range list.Members {
			isLearner = isLearner || member.ID == id && member.IsLearner
		}
		if !isLearner {
			break // kubeadm takes it for promoted, too
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s is not promoted: %v", m.name, err)
		}
	}
	m.awaitReady(ctx, t)
	if err := client.Sync(ctx); err != nil {
		t.Fatal(err)
	}
	for _, endpoint := range client.Endpoints() {
		if _, err := client.Status(ctx, endpoint); err != nil {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
	return m
}

// TestKubeadm: three control plane machines start etcd with the command, the certificates and
// the steps of kubeadm, and the API server's client works while one of them is down.
func TestKubeadm(t *testing.T) {
	if os.Getenv(endpointsVariable) != "" {
		t.Skip("the cluster is external")
	}
	t.Parallel()
	ctx := testContext(t)
	a := newAuthority(t)
	first := a.newControlPlane(1, func(own string) string { return own })
	first.start(ctx, t)
	connect := func(config *tls.Config) *clientv3.Client {
		client, err := clientv3.New(clientv3.Config{
			Endpoints: []string{first.client}, TLS: config, Logger: zap.NewNop(),
			DialTimeout: callTimeout,
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		return client
	}
	kubeadm := connect(a.client("kube-etcd-healthcheck-client", ""))
	apiserver := connect(a.client("kube-apiserver-etcd-client", ""))
	if _, err := apiserver.Put(ctx, "/registry/a", "1"); err != nil {
		t.Fatal(err)
	}
	second, third := a.join(ctx, kubeadm, 2), a.join(ctx, kubeadm, 3)
	if got := len(kubeadm.Endpoints()); got != 3 {
		t.Errorf("the members advertise %d addresses", got)
	}
	if err := apiserver.Sync(ctx); err != nil {
		t.Fatal(err)
	}

	// A machine dies, and comes back with its manifest.
	if !second.process.Running() {
		t.Fatal("the second node has ended by itself")
	}
	second.process.Kill()
	for i := range 10 {
		callCtx, cancel := context.WithTimeout(ctx, 2*callTimeout)
		got, err := apiserver.Get(callCtx, "/registry/a")
		cancel()
		if err != nil || len(got.Kvs) != 1 {
			t.Errorf("read %d with two of three machines: %v, %v", i, got, err)
		}
	}
	second.start(ctx, t)
	if status := third.probe("/health?serializable=true"); status != http.StatusOK {
		t.Errorf("the health of the third is %d", status)
	}
	if _, err := apiserver.Put(ctx, "/registry/a", "2"); err != nil {
		t.Error(err)
	}
}
