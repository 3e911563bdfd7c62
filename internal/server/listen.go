package server

import (
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/net/portmux"
	"github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/server/config"
)

// Listeners are the bound ports of a server. Those of portmux.Plain never use TLS.
type Listeners struct {
	// Clients has at least one.
	Clients, Metrics []net.Listener
	// Peer is nil if the node binds its address itself.
	Peer net.Listener
}

// Listen binds all addresses for clients and metrics, or none.
func Listen(c *config.Resolved) (l Listeners, err error) {
	if l.Clients, err = bindAll("client", c.Clients, c.Node.ReusePort); err != nil {
		return Listeners{}, err
	}
	if l.Metrics, err = bindAll("metrics", c.Metrics, c.Node.ReusePort); err != nil {
		l.Close()
		return Listeners{}, err
	}
	return l, nil
}

// Close closes the listeners that are still open.
func (l Listeners) Close() { closeAll(append(slices.Concat(l.Clients, l.Metrics), l.Peer)) }

func closeAll(listeners []net.Listener) {
	for _, l := range listeners {
		if l != nil {
			_ = l.Close() // it fails only if it is closed already
		}
	}
}

// Bind binds the address of a flag. An error names the flag.
func Bind(flag, address string) (net.Listener, error) {
	return bind(flag, netaddr.URL{Addr: address}, false)
}

func bind(flag string, u netaddr.URL, reusePort bool) (net.Listener, error) {
	listener, err := u.Listen(reusePort)
	if err != nil {
		return nil, fmt.Errorf("--%s: %w", flag, node.ExplainListen(u.Addr, err))
	}
	return listener, nil
}

// bindAll binds all addresses of a flag, or none.
func bindAll(flag string, addresses []config.Address, reusePort bool) ([]net.Listener, error) {
	var listeners []net.Listener
	for _, a := range addresses {
		listener, err := bind(flag, netaddr.URL{Addr: a.HostPort, Unix: a.Unix}, reusePort)
		if err != nil {
			closeAll(listeners)
			return nil, err
		}
		if a.AlsoPlain {
			listener = portmux.Either(listener)
		} else if !a.TLS {
			listener = portmux.Plain(listener)
		}
		listeners = append(listeners, listener)
	}
	return listeners, nil
}

// newMux returns one Mux for all listeners.
func newMux(listeners []net.Listener, connsMax int, log *slog.Logger) *portmux.Mux {
	mux := portmux.New(listeners[0], connsMax)
	for _, l := range listeners[1:] {
		mux.Add(l)
	}
	mux.OnAcceptError = func(err error) {
		log.Warn("a client's connection was not accepted; the node goes on accepting others",
			"err", err)
	}
	return mux
}

// hostnames returns the known names of the node's machine.
func hostnames(c *config.Resolved) []string {
	var names []string
	var addresses []string
	for _, u := range netaddr.Split(c.Node.AdvertiseClient + "," + c.Node.MoreClients) {
		addresses = append(addresses, u.Addr)
	}
	for _, a := range c.Clients {
		addresses = append(addresses, a.HostPort)
	}
	for _, address := range addresses {
		if host, _, err := net.SplitHostPort(address); err == nil && host != "" {
			names = append(names, host)
		}
	}
	if name, err := os.Hostname(); err == nil {
		names = append(names, name)
	}
	return names
}

// nameChecker returns the function that reports whether a host name in lower case is the node's: it
// is in the settings or in the certificate of the client port.
func (s *clientServer) nameChecker(c *config.Resolved) func(string) bool {
	names := append(hostnames(c), c.Sites.Hosts...)
	for _, peer := range netaddr.Split(c.Node.AdvertisePeer) {
		names = append(names, (&url.URL{Host: peer.Addr}).Hostname())
	}
	for _, origin := range c.Sites.APIOrigins {
		_, address, _ := strings.Cut(origin, "://")
		names = append(names, (&url.URL{Host: address}).Hostname())
	}
	return func(name string) bool {
		return slices.ContainsFunc(names, func(own string) bool {
			return strings.EqualFold(strings.TrimSuffix(own, "."), name)
		}) || s.certificates != nil && s.certificates.Latest().Cert.Leaf.VerifyHostname(name) == nil
	}
}
