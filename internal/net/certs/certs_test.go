package certs

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// pki is an authority and its certificates in a directory of a test.
type pki struct {
	t   *testing.T
	dir string
	ca  Files
}

func newPKI(t *testing.T) *pki {
	t.Helper()
	p := &pki{t: t, dir: t.TempDir()}
	p.ca = p.files("ca")
	p.check(MakeAuthority(p.ca, Request{Name: "authority", Lifetime: 24 * time.Hour}))
	return p
}

func (p *pki) check(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

// files returns the paths for a certificate, with the authority that signs it.
func (p *pki) files(name string) Files {
	return Files{
		Cert: filepath.Join(p.dir, name+".crt"), Key: filepath.Join(p.dir, name+".key"),
		Authority: filepath.Join(p.dir, "ca.crt"),
	}
}

// make creates a certificate. Without hosts it is a client's.
func (p *pki) make(name string, lifetime time.Duration, hosts ...string) Files {
	p.t.Helper()
	signer, err := LoadSigner(p.ca)
	p.check(err)
	p.check(Make(p.files(name), signer, Request{Name: name, Hosts: hosts, Lifetime: lifetime}))
	return p.files(name)
}

func (p *pki) source(files Files) *Source {
	p.t.Helper()
	s, err := NewSource(files, "client", slog.New(slog.DiscardHandler))
	p.check(err)
	return s
}

// handshake connects a client and a server. It returns the client, and the errors of
// both sides in plain words.
func handshake(t *testing.T, server, client func(net.Conn) *tls.Conn) (*tls.Conn, string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	served := make(chan error, 1)
	go func() {
		conn, err := listener.Accept()
		if err == nil {
			defer conn.Close()
			err = server(conn).Handshake()
		}
		served <- err
	}()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c := client(conn)
	// In TLS 1.3 a client learns only by reading that its certificate is refused.
	_, err = c.Read(make([]byte, 1))
	if errors.Is(err, io.EOF) {
		err = nil
	}
	_ = conn.Close()
	var told []string
	for _, err := range []error{err, <-served} {
		if err != nil {
			told = append(told, Explain(err).Error())
		}
	}
	return c, strings.Join(told, " | ")
}

func dialer(t *testing.T, files Files, host string, protocols ...string) func(net.Conn) *tls.Conn {
	t.Helper()
	options := ClientOptions{Files: files}
	config, err := options.Config()
	if err != nil {
		t.Fatal(err)
	}
	config.ServerName, config.NextProtos = host, protocols
	return func(conn net.Conn) *tls.Conn { return tls.Client(conn, config) }
}

// TestProtocols: a client that offers HTTP/2 gets it.
func TestProtocols(t *testing.T) {
	p := newPKI(t)
	config := ServerConfig(ServerOptions{Source: p.source(p.make("n1", time.Hour, "n1.test"))})
	server := func(conn net.Conn) *tls.Conn { return tls.Server(conn, config) }
	for _, test := range []struct {
		offers []string
		want   string
	}{
		{[]string{"h2", "http/1.1"}, "h2"}, // proxies, browsers, curl
		{[]string{"http/1.1"}, "http/1.1"},
		{[]string{"h2"}, "h2"},             // grpc-go
		{[]string{"grpc-exp", "h2"}, "h2"}, // gRPC's core
		{[]string{"http/1.0"}, ""},
		{nil, ""},
	} {
		c, problem := handshake(t, server,
			dialer(t, Files{Authority: p.ca.Cert}, "n1.test", test.offers...))
		if got := c.ConnectionState().NegotiatedProtocol; got != test.want || problem != "" {
			t.Errorf("%v gets %q, want %q; %s", test.offers, got, test.want, problem)
		}
	}
}

// TestHandshakeErrors: both sides explain in plain words why a handshake has failed.
func TestHandshakeErrors(t *testing.T) {
	p, other := newPKI(t), newPKI(t)
	anyone := Files{Authority: p.ca.Cert}
	n1 := p.make("n1", time.Hour, "n1.test", "10.0.0.1")
	expired := p.make("old", -time.Minute, "n1.test")
	alice, former := p.make("alice", time.Hour), p.make("former", -time.Minute)
	eve := other.make("eve", time.Hour)
	eve.Authority = p.ca.Cert
	for name, test := range map[string]struct {
		server   Files
		client   Files
		host     string
		required bool
		want     string
	}{
		"good":        {n1, alice, "n1.test", true, ""},
		"none needed": {n1, anyone, "10.0.0.1", false, ""},
		"none, required": {
			n1, anyone, "n1.test", true, "none was given | the client has shown no certificate",
		},
		"wrong host": {
			n1, anyone, "n2.test", false, "is of n1 (n1.test, 10.0.0.1), not of n2.test",
		},
		"expired server": {
			expired, anyone, "n1.test", false, "of old (n1.test) has expired on ",
		},
		"expired client": {
			n1, former, "n1.test", false,
			"expired | the certificate of former has expired on ",
		},
		"unknown server": {
			n1, Files{Authority: other.ca.Cert}, "n1.test", false, "that is not known here",
		},
		"unknown client": {
			n1, eve, "n1.test", false, "of eve is signed by an authority that is not known here",
		},
		"not a server's": {alice, anyone, "n1.test", false, "not of n1.test"},
	} {
		t.Run(name, func(t *testing.T) {
			config := ServerConfig(ServerOptions{
				Source: p.source(test.server), CertRequired: test.required,
			})
			server := func(conn net.Conn) *tls.Conn { return tls.Server(conn, config) }
			_, got := handshake(t, server, dialer(t, test.client, test.host))
			if (test.want == "") != (got == "") || !strings.Contains(got, test.want) {
				t.Errorf("got  %s\nwant %s", got, test.want)
			}
		})
	}
}

// TestFileErrors: errors of files name the file and the problem.
func TestFileErrors(t *testing.T) {
	p := newPKI(t)
	n1, n2 := p.make("n1", time.Hour, "n1.test"), p.make("n2", time.Hour, "n2.test")
	missing := filepath.Join(p.dir, "missing")
	for want, files := range map[string]Files{
		"certificate " + missing + " can't be read: no such file": {Cert: missing, Key: n1.Key},
		"authority " + missing + " can't be read":                 {Authority: missing},
		"key " + n2.Key + " is not the key of certificate":        {Cert: n1.Cert, Key: n2.Key},
		"the file has no certificate in PEM form":                 {Authority: n1.Key},
		"key " + n1.Cert + " has no private key":                  {Cert: n1.Cert, Key: n1.Cert},
	} {
		if _, err := Load(files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got  %v\nwant %s", err, want)
		}
	}
	signer, err := LoadSigner(p.ca)
	p.check(err)
	err = Make(n1, signer, Request{Name: "n1", Lifetime: time.Hour})
	if err == nil || !strings.Contains(err.Error(), "exists already") {
		t.Errorf("a key was overwritten: %v", err)
	}
	if info, err := os.Stat(n1.Key); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
	if _, err := LoadSigner(n1); err == nil {
		t.Error("a node's certificate is an authority")
	}
}

// logText is a log that can be read and written concurrently.
type logText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

// take returns the text written since the last call.
func (l *logText) take() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer l.text.Reset()
	return l.text.String()
}

// TestRotation: changed files are used without a restart. Invalid ones change nothing,
// and are logged unless the other half of the change follows.
func TestRotation(t *testing.T) {
	p := newPKI(t)
	files := p.make("n1", 60*24*time.Hour, "n1.test")
	synctest.Test(t, func(t *testing.T) {
		next := p.make("next", time.Hour, "n1.test")
		var log logText
		s, err := NewSource(files, "client", slog.New(slog.NewTextHandler(&log, nil)))
		p.check(err)
		go s.Watch(t.Context())
		replace := func(to, from string) {
			data, err := os.ReadFile(from)
			p.check(errors.Join(err, os.WriteFile(to, data, 0o600)))
		}
		told := func(after time.Duration) string {
			time.Sleep(after)
			synctest.Wait()
			return log.take()
		}
		first := s.Latest()

		replace(files.Cert, next.Cert) // but not its key
		if got := told(reloadInterval + 1); got != "" || s.Latest() != first {
			t.Errorf("half a change is used or logged: %s", got)
		}
		if got := told(reloadInterval); !strings.Contains(got, "is not the key of certificate") {
			t.Errorf("the mistake is not logged: %s", got)
		}
		if got := told(10 * reloadInterval); got != "" || s.Latest() != first {
			t.Errorf("it is logged again: %s", got)
		}
		replace(files.Key, next.Key)
		got := told(reloadInterval)
		if !strings.Contains(got, "changed certificate files") ||
			s.Latest().Cert.Leaf.Subject.CommonName != "next" {
			t.Errorf("the change is not taken: %s", got)
		}
		if !strings.Contains(got, "file="+files.Cert) || !strings.Contains(got, "xpire") {
			t.Errorf("the end of the certificate is not logged: %s", got)
		}
	})
}

// TestMetrics checks the metrics for expiry times and failed handshakes.
func TestMetrics(t *testing.T) {
	p := newPKI(t)
	s := p.source(p.make("n1", time.Hour, "n1.test"))
	s.CountFailure()
	set := s.Latest()
	registry := prometheus.NewRegistry()
	registry.MustRegister(s)
	families, err := registry.Gather()
	p.check(err)
	got := map[string]float64{}
	for _, family := range families {
		for _, m := range family.GetMetric() {
			var name strings.Builder
			name.WriteString(family.GetName())
			for _, label := range m.GetLabel() {
				name.WriteString(" " + label.GetValue())
			}
			got[name.String()] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
		}
	}
	authorityEnd := p.source(p.ca).Latest().Cert.Leaf.NotAfter
	const expiry = "miruvor_tls_certificate_expiry_timestamp_seconds "
	want := map[string]float64{
		expiry + "authority client":                    float64(authorityEnd.Unix()),
		expiry + "own client":                          float64(set.Cert.Leaf.NotAfter.Unix()),
		"miruvor_tls_handshake_failures_total client":  1,
		"miruvor_tls_certificate_due authority client": 1,
		"miruvor_tls_certificate_due own client":       0,
	}
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}

// TestRenew: a renewed certificate has the old one's names and key.
func TestRenew(t *testing.T) {
	p := newPKI(t)
	files := p.make("n1", time.Minute, "n1.test", "10.0.0.1")
	before := p.source(files).Latest()
	signer, err := LoadSigner(p.ca)
	p.check(err)
	p.check(Renew(files, signer, 2*time.Hour))
	after := p.source(files).Latest()
	if !after.covers([]string{"n1.test", "10.0.0.1"}) ||
		after.Cert.Leaf.Subject.CommonName != "n1" ||
		!after.Cert.Leaf.NotAfter.After(before.Cert.Leaf.NotAfter) {
		t.Errorf("%+v", after.Cert.Leaf)
	}
	if err := Renew(p.ca, signer, time.Hour); err == nil {
		t.Error("an authority was renewed")
	}
}

// TestRenewKeepsTheFile: the file comes from Windows, has a chain, and is reached by a link.
func TestRenewKeepsTheFile(t *testing.T) {
	p := newPKI(t)
	files := p.make("n1", time.Minute, "n1.test")
	leaf, err := os.ReadFile(files.Cert)
	chain, errChain := os.ReadFile(p.ca.Cert)
	signer, errSigner := LoadSigner(p.ca)
	p.check(errors.Join(err, errChain, errSigner))
	rest, link := "# The chain.\n"+string(chain), files.Cert+".link"
	p.check(os.WriteFile(files.Cert, []byte("\ufeff"+string(leaf)+rest), 0))
	p.check(os.Symlink(files.Cert, link))
	p.check(Renew(Files{Cert: link, Key: files.Key}, signer, time.Hour))
	text, err := os.ReadFile(files.Cert)
	p.check(err)
	if !strings.HasSuffix(string(text), rest) || strings.Contains(string(text), string(leaf)) {
		t.Errorf("%s", text)
	}
}

// TestSelfSigned: the certificate is reused until it lacks a name.
func TestSelfSigned(t *testing.T) {
	dir := t.TempDir()
	load := func(hosts ...string) string {
		files := Files{Cert: filepath.Join(dir, "a", "crt"), Key: filepath.Join(dir, "a", "key")}
		err := SelfSign(files, Request{Name: "n1", Hosts: hosts, Lifetime: Year}, hosts)
		if err != nil {
			t.Fatal(err)
		}
		set, err := Load(files)
		if err != nil {
			t.Fatal(err)
		}
		return set.Fingerprint()
	}
	first := load("localhost", "127.0.0.1")
	if len(first) != 32*3-1 || load("localhost") != first {
		t.Errorf("another one than %s", first)
	}
	if load("localhost", "n1.test") == first {
		t.Error("n1.test is not in it")
	}
}

// TestCipherSuites: the names of Go and of etcd are accepted.
func TestCipherSuites(t *testing.T) {
	for name, want := range map[string]uint16{
		"TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305": tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
		"TLS_RSA_WITH_AES_256_GCM_SHA384":      tls.TLS_RSA_WITH_AES_256_GCM_SHA384,
		"tls_aes_128_gcm_sha256":               tls.TLS_AES_128_GCM_SHA256,
	} {
		if suites, err := CipherSuites([]string{name}); err != nil || suites[0].ID != want {
			t.Errorf("%s: %v, %v", name, suites, err)
		}
	}
	if _, err := CipherSuites([]string{"AES"}); err == nil {
		t.Error("AES is taken for a suite")
	}
}
