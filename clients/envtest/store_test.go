package envtest

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// patience bounds each wait.
const patience = 3 * time.Minute

// store is a cluster of three etcds or Miruvors.
type store struct {
	// urls are the client URLs, with commas between them.
	urls    string
	members []*os.Process
}

// startStore starts a command that takes etcd's flags, and waits until all members are healthy.
func startStore(t *testing.T, command []string, env ...string) *store {
	var clients, peers, probes, named []string
	for i := range 3 {
		clients, peers = append(clients, freeURL(t)), append(peers, freeURL(t))
		if probes = append(probes, freeURL(t)); slices.Contains(command, "--cert-file") {
			clients[i] = strings.Replace(clients[i], "http", "https", 1)
		}
		named = append(named, fmt.Sprintf("n%d=%s", i, peers[i]))
	}
	s := &store{urls: strings.Join(clients, ",")}
	for i := range clients {
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Args = append(cmd.Args, "--name", fmt.Sprint("n", i), "--data-dir", t.TempDir(),
			"--listen-client-urls", clients[i], "--advertise-client-urls", clients[i],
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
			"--listen-metrics-urls", probes[i],
			"--initial-cluster", strings.Join(named, ","), "--log-level", "error",
			"--election-timeout", "5000") // API servers that start take all processors
		cmd.Env, cmd.Stderr = append(cmd.Environ(), env...), t.Output()
		check(t, cmd.Start())
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		s.members = append(s.members, cmd.Process)
	}
	for _, probe := range probes {
		await(t, probe, func() bool {
			resp, err := http.Get(probe + "/health")
			return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
		})
	}
	return s
}

// lastPort starts below the ports of outgoing connections, which could take one before a member.
var lastPort = 10_000 + rand.IntN(9_000)

func freeURL(t *testing.T) string {
	await(t, "a free port", func() bool {
		lastPort++
		listener, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", lastPort))
		return err == nil && listener.Close() == nil
	})
	return fmt.Sprint("http://127.0.0.1:", lastPort)
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(patience); !done(); <-time.After(100 * time.Millisecond) {
		if t.Failed() || time.Now().After(end) {
			t.Fatalf("stopped waiting for %s", what)
		}
	}
}
