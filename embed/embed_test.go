package embed

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/api/httpclient"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startReady(t testing.TB, c Config) *Server {
	t.Helper()
	s, err := Start(t.Context(), c)
	must(t, err)
	t.Cleanup(func() { _ = s.Close() })
	must(t, s.Ready(t.Context()))
	return s
}

func connect(t *testing.T, s *Server) *httpclient.Client {
	t.Helper()
	client, err := httpclient.New(httpclient.Options{Endpoints: s.Endpoints()})
	must(t, err)
	return client
}

func put(t *testing.T, s *Server, key string) error {
	client := connect(t, s)
	defer client.Close()
	value := make([]byte, 4<<10)
	_, err := kv.Put(t.Context(), client, kv.PutRequest{Key: []byte(key), Value: value})
	return err
}

func count(t *testing.T, s *Server) int {
	t.Helper()
	client := connect(t, s)
	defer client.Close()
	resp, err := client.Range(t.Context(), kv.RangeRequest{KeysOnly: true})
	must(t, err)
	return len(resp.KVs)
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", anyPort)
	must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func TestRestartOnOtherPorts(t *testing.T) {
	checkLeaks(t)
	c := Config{Dir: filepath.Join(t.TempDir(), "a", "b"), InitialShards: 2, Retention: time.Hour}
	for i := range 3 {
		s := startReady(t, c)
		if got := count(t, s); got != i {
			t.Errorf("%d keys, want %d", got, i)
		}
		must(t, put(t, s, strconv.Itoa(i)))
		must(t, s.Close())
	}
}

func TestClusterOnFreePortsRestarts(t *testing.T) {
	suite.SkipUnlessLong(t)
	checkLeaks(t)
	a := Config{Name: "a", Dir: t.TempDir(), PeerListener: listen(t)}
	b := Config{Name: "b", Dir: t.TempDir(), Join: []string{a.PeerListener.Addr().String()}}
	c := Config{Name: "c", Dir: t.TempDir(), Join: b.Join}
	servers := []*Server{startReady(t, a), startReady(t, b), startReady(t, c)}
	must(t, put(t, servers[2], "k"))
	for _, s := range servers {
		must(t, s.Close())
	}

	// Another program has taken the port of c, which then has to find the others.
	taken, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(lastPeerPort(c.Dir)))
	must(t, err)
	defer taken.Close()
	a.PeerListener = nil
	for i, config := range []Config{a, b, c} {
		servers[i], err = Start(t.Context(), config)
		must(t, err)
		defer servers[i].Close()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for _, s := range servers {
		must(t, s.Ready(ctx))
		if got := count(t, s); got != 1 {
			t.Errorf("%d keys, want 1", got)
		}
	}
}

func TestServersAreIndependent(t *testing.T) {
	checkLeaks(t)
	t.Chdir(t.TempDir())
	c := Config{InMemory: true, MemoryBytes: memoryBytesMin}
	a, b := startReady(t, c), startReady(t, c)
	must(t, put(t, a, "k"))
	must(t, a.Close())
	if files, _ := os.ReadDir("."); count(t, b) != 0 || len(files) > 0 {
		t.Errorf("the other server has %d keys, and there are files %v", count(t, b), files)
	}
}

func TestAddressesAsURLs(t *testing.T) {
	checkLeaks(t)
	peer, free := listen(t), "http://"+anyPort
	url := "http://" + peer.Addr().String()
	startReady(t, Config{
		Name: "a", InMemory: true, PeerListener: peer, InitialCluster: map[string]string{"a": url},
	})
	joined := startReady(t, Config{
		Name: "b", InMemory: true, ClientAddr: free, PeerAddr: free, Join: []string{url},
	})
	must(t, put(t, joined, "k"))
}

func TestInitialClusterHasDefaultPort(t *testing.T) {
	s, err := Config{InitialCluster: map[string]string{"a": "localhost"}}.settings()
	must(t, err)
	if got := s.InitialCluster[0].Peer; got != "localhost:2380" {
		t.Errorf("the address is %s", got)
	}
}

func TestJoinOverTLS(t *testing.T) {
	checkLeaks(t)
	dir := t.TempDir()
	files := certs.Files{Cert: filepath.Join(dir, "crt"), Key: filepath.Join(dir, "key")}
	must(t, certs.Make(files, nil,
		certs.Request{Name: "node", Hosts: []string{"127.0.0.1"}, Lifetime: time.Hour}))
	c := Config{
		Name: "a", InMemory: true, PeerListener: listen(t),
		CertFile: files.Cert, KeyFile: files.Key, PeerCAFile: files.Cert,
	}
	startReady(t, c)
	c.Name, c.Join, c.PeerListener = "b", []string{c.PeerListener.Addr().String()}, nil
	endpoints := startReady(t, c).Endpoints()
	trusted, err := (&certs.ClientOptions{Files: certs.Files{Authority: files.Cert}}).Config()
	must(t, err)
	client, err := httpclient.New(httpclient.Options{Endpoints: endpoints, TLS: trusted})
	must(t, err)
	defer client.Close()
	status, err := client.Status(t.Context())
	if err != nil || len(status.Nodes) != 2 || !strings.HasPrefix(endpoints[0], "https://") {
		t.Errorf("nodes %v at %v: %v", status.Nodes, endpoints, err)
	}
}

func TestCloseAtOnceAndAgain(t *testing.T) {
	checkLeaks(t)
	s, err := Start(t.Context(), Config{Dir: t.TempDir()})
	must(t, err)
	other := make(chan error)
	go func() { other <- s.Close() }()
	must(t, errors.Join(s.Close(), <-other, s.Close(), <-s.Err()))
	if err := s.Ready(t.Context()); !errors.Is(err, ErrClosed) {
		t.Errorf("Ready returns %v", err)
	}
}

func TestWaitsEndWithTheirContext(t *testing.T) {
	suite.SkipUnlessLong(t)
	checkLeaks(t)
	own, silent := listen(t), listen(t).Addr().String()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := Start(ctx, Config{Name: "a", Dir: t.TempDir(), Join: []string{silent}})
	if !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Start returns %v", err)
	}
	s, err := Start(t.Context(), Config{
		Name: "a", InMemory: true, PeerListener: own,
		InitialCluster: map[string]string{"a": own.Addr().String(), "b": silent},
	})
	must(t, err)
	if err := s.Ready(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("Ready returns %v", err)
	}
	for deadline := time.Now().Add(time.Minute); !strings.Contains(s.Ready(ctx).Error(), ": "); {
		if (<-time.After(50 * time.Millisecond)).After(deadline) {
			t.Fatal("Ready does not say what the server waits for")
		}
	}
	must(t, s.Close())
}

func TestFailedStart(t *testing.T) {
	checkLeaks(t)
	used, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	must(t, os.Symlink(used, link))
	running, taken := startReady(t, Config{Dir: used}), listen(t).Addr().String()
	for want, c := range map[string]Config{
		"set either Dir or InMemory": {},
		"ClientAddr: " + taken:       {InMemory: true, ClientAddr: taken},
		"PeerAddr: " + taken:         {InMemory: true, PeerAddr: taken},
		"CertFile and KeyFile":       {InMemory: true, CertFile: "crt"},
		"InitialShards: -1":          {InMemory: true, InitialShards: -1},
		"Retention: 1ms":             {InMemory: true, Retention: time.Millisecond},
		"MemoryBytes is 512":         {InMemory: true, MemoryBytes: 512},
		"InitialCluster has":         {Dir: used, InitialCluster: map[string]string{"a": anyPort}},
		`Name: "a b"`:                {InMemory: true, Name: "a b"},
		`ClientAddr is "4001"`:       {InMemory: true, ClientAddr: "4001"},
		"TLS is not switched on":     {InMemory: true, ClientAddr: "https://" + anyPort},
		"my/cert-file.pem":           {InMemory: true, CertFile: "my/cert-file.pem", KeyFile: "k"},
		"PeerCAFile needs CertFile":  {InMemory: true, PeerCAFile: "ca"},
		"Join is empty":              {InMemory: true, Join: []string{""}},
		"is in use":                  {Dir: link},
	} {
		if _, err := Start(t.Context(), c); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	must(t, put(t, running, "k"))
}

// BenchmarkReady measures the time from Start to Ready.
func BenchmarkReady(b *testing.B) {
	old := b.TempDir()
	must(b, startReady(b, Config{Dir: old}).Close())
	for name, config := range map[string]func() Config{
		"memory":  func() Config { return Config{InMemory: true} },
		"disk":    func() Config { return Config{Dir: b.TempDir()} },
		"restart": func() Config { return Config{Dir: old} },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				s := startReady(b, config())
				b.StopTimer()
				must(b, s.Close())
				b.StartTimer()
			}
		})
	}
}
