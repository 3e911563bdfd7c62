package server

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/server/config"
)

// shortOfMemory is a listener whose first calls of Accept fail as Linux's do while the
// machine has no memory for another connection.
type shortOfMemory struct {
	net.Listener
	mu     sync.Mutex
	errnos []syscall.Errno
}

func listenShortOfMemory(t *testing.T) *shortOfMemory {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	errnos := []syscall.Errno{syscall.ENOBUFS, syscall.ENOMEM, syscall.EPROTO}
	return &shortOfMemory{Listener: listener, errnos: errnos}
}

// Accept implements net.Listener.
func (s *shortOfMemory) Accept() (net.Conn, error) {
	s.mu.Lock()
	errnos := s.errnos
	s.errnos = errnos[min(1, len(errnos)):]
	s.mu.Unlock()
	if len(errnos) == 0 {
		return s.Listener.Accept()
	}
	err := os.NewSyscallError("accept4", errnos[0])
	return nil, &net.OpError{Op: "accept", Net: "tcp", Err: err}
}

// TestAcceptErrorsPass: temporary errors of Accept close neither port, with TLS or
// without, and the node continues.
func TestAcceptErrorsPass(t *testing.T) {
	cert, _ := makeCertificates(t, t.TempDir())
	for scheme, with := range map[string]config.ClientTLS{"http": {}, "https": {Files: cert}} {
		t.Run(scheme, func(t *testing.T) {
			clients, probes := listenShortOfMemory(t), listenShortOfMemory(t)
			c := &config.Resolved{ClientTLS: with}
			c.Node.Logger = slog.New(slog.DiscardHandler)
			failed := make(chan error, 1)
			server, err := newClientServer(
				kvfake.New(), c, on(clients, portmux.Plain(probes)),
				prometheus.NewRegistry(), failed)
			if err != nil {
				t.Fatal(err)
			}
			transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
			client := &http.Client{Transport: transport, Timeout: time.Minute}
			urls := []string{
				scheme + "://" + clients.Addr().String(), "http://" + probes.Addr().String(),
			}
			for _, url := range urls {
				resp, err := client.Get(url + "/livez")
				if err != nil {
					t.Error(err)
					continue
				}
				resp.Body.Close()
				if resp.StatusCode != http.StatusOK {
					t.Errorf("%s: %s", url, resp.Status)
				}
			}
			transport.CloseIdleConnections()
			if err := server.stop(time.Minute); err != nil {
				t.Error(err)
			}
			if len(failed) > 0 {
				t.Errorf("the node ends: %v", <-failed)
			}
			if left := len(clients.errnos) + len(probes.errnos); left > 0 {
				t.Errorf("%d errors were not met", left)
			}
		})
	}
}
