package settings

import (
	"errors"
	"fmt"
	"net"
	"slices"

	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
)

// addresses are the addresses of a node, bound and advertised.
type addresses struct {
	// client and metrics may have several addresses. metrics is empty without such a
	// port.
	client, peer, metrics          string
	advertiseClient, advertisePeer string

	// clients and probes are the parsed lists in client and metrics, set by complete.
	clients, Probes []server.ListenAddress
}

// complete fills in the advertised addresses that the flags leave out. ownEntry is the
// node's entry of --initial-cluster, or empty. clientTLS and peerTLS mean that these
// ports have TLS.
func (a *addresses) complete(ownEntry string, clientTLS, peerTLS bool) []error {
	var problems []error
	read := func(flag string, address *string, port int, concrete bool) {
		full, err := readAddress(*address, port, concrete)
		speaksTLS := port == notation.ClientPort && clientTLS ||
			port == notation.PeerPort && peerTLS
		if err == nil && isHTTPS(*address) && !speaksTLS {
			err = errNoTLS
		}
		if err != nil {
			problems = append(problems, fmt.Errorf("--%s is %q: %w", flag, *address, err))
			return
		}
		*address = full
	}
	problems = append(problems, a.readLists(clientTLS)...)
	read("peer", &a.peer, notation.PeerPort, false)
	for _, client := range a.clients {
		if client.Address == a.peer {
			problems = append(problems,
				fmt.Errorf("--client and --peer are both %s: give each a port of its own", a.peer))
		}
	}
	if a.advertisePeer == "" {
		a.advertisePeer = ownEntry
	}
	if a.advertisePeer == "" && IsConcrete(a.peer) {
		a.advertisePeer = a.peer
	}
	if len(problems) > 0 {
		return problems
	}
	secure := a.advertiseClientTo(clientTLS)
	read("advertise-peer", &a.advertisePeer, notation.PeerPort, true)
	if a.advertisePeer != "" {
		read("advertise-client", &a.advertiseClient, notation.ClientPort, true)
	}
	if secure {
		a.advertiseClient = "https://" + a.advertiseClient
	}
	return problems
}

// metricsPort is the port for --metrics in the documentation, Miruvor's and etcd's.
const metricsPort = "2381"

// noMetricsPort returns the error for a --metrics without a port. In etcd, that flag
// sets the level of detail.
func noMetricsPort(host string) error {
	if host == "basic" || host == "extensive" {
		return fmt.Errorf("--metrics is %q: it must be where to listen for them, such as "+
			"127.0.0.1:%s; all metrics are always there", host, metricsPort)
	}
	return fmt.Errorf("--metrics is %q: its port is missing: write %[1]s:%s", host, metricsPort)
}

// readLists parses the flags that may list several addresses.
func (a *addresses) readLists(clientTLS bool) []error {
	var err, err2 error
	a.clients, err = readListen("client", a.client, notation.ClientPort, clientTLS, clientTLS)
	if a.metrics != "" {
		a.Probes, err2 = readListen("metrics", a.metrics, 0, clientTLS, false)
	}
	isSecure := func(l server.ListenAddress) bool { return l.Secure }
	if err == nil && clientTLS && !slices.ContainsFunc(a.clients, isSecure) {
		err = fmt.Errorf("--client is %q, where no TLS is spoken, but there is a certificate for "+
			"it: write https://, or leave the certificate out", a.client)
	}
	return slices.DeleteFunc([]error{err, err2}, func(err error) bool { return err == nil })
}

// advertiseClientTo chooses the node's address for clients, unless a flag sets it, and
// returns whether it uses TLS.
func (a *addresses) advertiseClientTo(clientTLS bool) (secure bool) {
	if a.advertiseClient != "" {
		isPlain := func(l server.ListenAddress) bool { return !l.Secure }
		return clientTLS && !(isHTTP(a.advertiseClient) && slices.ContainsFunc(a.clients, isPlain))
	}
	best := reachable(a.clients)
	if best.Address == "" {
		best = a.clients[0]
		best.Address = withPort(a.advertisePeer, best.Address)
	}
	a.advertiseClient = best.Address
	return best.Secure
}

var ErrEveryInterface = errors.New("others cannot reach it there, it must name a host")

// readAddress returns an address as host:port. A concrete one must have a host that
// others can use.
func readAddress(text string, port int, concrete bool) (string, error) {
	if text == "" {
		return "", errors.New("the node listens on every interface, so say where others reach it")
	}
	address, err := notation.ParseAddress(text, port)
	switch {
	case err != nil:
		return "", err
	case concrete && !IsConcrete(address.String()):
		return "", ErrEveryInterface
	}
	return address.String(), nil
}

func isHTTPS(text string) bool {
	address, err := notation.ParseAddress(text, 0)
	return err == nil && address.Secure
}

// IsConcrete reports whether address names one host, and not every interface.
func IsConcrete(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return false
	}
	ip := net.ParseIP(host)
	return ip == nil || !ip.IsUnspecified()
}

// withPort returns the host of one address with the port of another, or "".
func withPort(hostOf, portOf string) string {
	host, _, err := net.SplitHostPort(hostOf)
	_, port, err2 := net.SplitHostPort(portOf)
	if err != nil || err2 != nil {
		return ""
	}
	return net.JoinHostPort(host, port)
}
