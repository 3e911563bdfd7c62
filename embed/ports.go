package embed

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
)

// peerPortFile has the peer port of the last start. If all nodes of a cluster came back on new
// ports, none would find another.
const peerPortFile = ".peer-port"

// bind listens on the address of a flag, and writes the bound port into it. It keeps the scheme,
// which must agree with the TLS settings, and the host's name, which a certificate may need. If the
// address leaves the port open, bind takes the preferred one, unless another program has it.
func bind(flag string, text *string, defaultPort, preferredPort int) (net.Listener, error) {
	address, err := notation.ParseListenAddress(*text, defaultPort)
	if err != nil {
		return nil, fmt.Errorf("--%s is %q: %w", flag, *text, err)
	}
	first := address
	if first.Port == 0 {
		first.Port = preferredPort
	}
	l, err := server.Bind(flag, first.String())
	if err != nil && first != address {
		l, err = server.Bind(flag, address.String())
	}
	if err != nil {
		return nil, err
	}
	address.Port = portOf(l)
	if scheme, _, isURL := strings.Cut(*text, "://"); isURL {
		*text = scheme + "://" + address.String()
	} else {
		*text = address.String()
	}
	return l, nil
}

// portOf returns the port of a listener, or 0 if it is not one of TCP.
func portOf(l net.Listener) int {
	address, _ := netip.ParseAddrPort(l.Addr().String())
	return int(address.Port())
}

// lastPeerPort returns the port that recordPeerPort has recorded in dir, or 0.
func lastPeerPort(dir string) int {
	if dir == "" {
		return 0
	}
	text, _ := os.ReadFile(filepath.Join(dir, peerPortFile)) // a first start has no file
	port, _ := strconv.Atoi(string(text))
	return port
}

// recordPeerPort records the port of a listener in dir, for the next start.
func recordPeerPort(dir string, peer net.Listener) error {
	port := portOf(peer)
	if port == lastPeerPort(dir) {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, peerPortFile), []byte(strconv.Itoa(port)), 0o600)
}
