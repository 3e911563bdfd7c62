package transport

import (
	"net"
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/net/certs"
)

// shortOfMemory is TCP with a listener that at first fails to accept connections, as on
// Linux while the machine has no memory for another one.
type shortOfMemory struct {
	tcp
	// left has the errors that are still to be returned.
	left []syscall.Errno
}

func (s *shortOfMemory) listen(address string) (net.Listener, error) {
	listener, err := s.tcp.listen(address)
	return &memoryListener{listener, s}, err
}

type memoryListener struct {
	net.Listener
	network *shortOfMemory
}

func (l *memoryListener) Accept() (net.Conn, error) {
	left := l.network.left
	if len(left) == 0 {
		return l.Listener.Accept()
	}
	l.network.left = left[1:]
	err := os.NewSyscallError("accept4", left[0])
	return nil, &net.OpError{Op: "accept", Net: "tcp", Err: err}
}

// TestAcceptErrorsPass: temporary errors of Accept do not keep peers out, with TLS or
// without. They are logged.
func TestAcceptErrorsPass(t *testing.T) {
	c := newTestCerts(t)
	for name, with := range map[string][2]*certs.Peers{
		"plain": {}, "TLS": {node1(t, c), node2(t, c)},
	} {
		t.Run(name, func(t *testing.T) {
			lines := &logLines{}
			errnos := []syscall.Errno{syscall.ENOBUFS, syscall.ENOMEM, syscall.EPROTO}
			listener := start(t, Options{
				Cluster: 7, Self: node(1), Listen: "127.0.0.1:0", Handler: &recorder{},
				TLS: with[0], Logger: lines.logger(), network: &shortOfMemory{left: errnos},
			})
			dialler := start(t, Options{
				Cluster: 7, Self: node(2), Listen: "127.0.0.1:0", Handler: &recorder{},
				TLS: with[1],
			})
			nodes := []wire.Node{node(1), node(2)}
			nodes[0].Peer, nodes[1].Peer = listener.Addr().String(), dialler.Addr().String()
			listener.SetPeers(nodes)
			dialler.SetPeers(nodes)
			deadline := time.Now().Add(time.Minute)
			for ; !dialler.Connected(1); runtime.Gosched() {
				if time.Now().After(deadline) {
					t.Fatalf("not connected: %+v", dialler.Peers())
				}
			}
			for _, errno := range errnos {
				if !strings.Contains(lines.text(), errno.Error()) {
					t.Errorf("the log has nothing of %q:\n%s", errno, lines.text())
				}
			}
		})
	}
}
