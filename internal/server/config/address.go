package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/notation"
)

// Address is an address to listen on for clients, or for metrics and health checks.
type Address struct {
	// HostPort is the path of a socket with Unix.
	HostPort string
	Unix     bool
	// AlsoPlain, with TLS, accepts connections without it too.
	TLS, AlsoPlain bool
}

// ErrEveryInterface is the error for a wildcard address that others should connect to.
var ErrEveryInterface = errors.New("others cannot reach it there, it must name a host")

var errNoTLS = errors.New("TLS is not switched on there: see miruvor cert --help, or write http://")

// ClientURL returns the URL that the node advertises to clients.
func (c *Resolved) ClientURL() string {
	return netaddr.Split(c.Node.AdvertiseClient)[0].String()
}

// resolveAddresses parses the addresses to listen on, and derives missing advertised ones. listed
// is the node's address in InitialCluster, or "".
func (r *resolver) resolveAddresses(out *Resolved, listed string) {
	clientTLS, peerTLS, before := out.ClientTLS.Enabled(), out.PeerTLS.Enabled(), len(r.errs)
	var err error
	out.Clients, err = readList("client", r.Client, notation.ClientPort, clientTLS, clientTLS)
	r.add(err)
	hasTLS := slices.ContainsFunc(out.Clients, func(a Address) bool { return a.TLS })
	r.refuseIf(err == nil && clientTLS && !hasTLS, "--client is %q, where no TLS is spoken, but "+
		"there is a certificate for it: write https://, or leave the certificate out", r.Client)
	if r.Metrics != "" {
		out.Metrics, err = readList("metrics", r.Metrics, 0, clientTLS, false)
		r.add(err)
	}
	r.normalize("peer", &r.Peer, notation.PeerPort, peerTLS)
	for _, client := range out.Clients {
		r.refuseIf(client.HostPort == r.Peer,
			"--client and --peer are both %s: give each a port of its own", r.Peer)
	}
	r.AdvertisePeer = cmp.Or(r.AdvertisePeer, listed)
	if r.AdvertisePeer == "" && IsConcrete(r.Peer) {
		r.AdvertisePeer = r.Peer
	}
	if len(r.errs) > before {
		return
	}
	client := r.advertisedClient(out.Clients, clientTLS)
	r.AdvertiseClient = client.HostPort
	r.normalize("advertise-peer", &r.AdvertisePeer, notation.PeerPort, peerTLS)
	if r.AdvertisePeer != "" {
		r.normalize("advertise-client", &r.AdvertiseClient, notation.ClientPort, clientTLS)
	}
	if client.TLS {
		r.AdvertiseClient = "https://" + r.AdvertiseClient
	}
}

// normalize rewrites the address of a flag as host:port. An advertised one must name a host.
func (r *resolver) normalize(flag string, address *string, defaultPort int, hasTLS bool) {
	full, err := readAddress(*address, defaultPort, strings.HasPrefix(flag, "advertise-"))
	if err == nil && hasScheme(*address, "https") && !hasTLS {
		err = errNoTLS
	}
	r.refuseIf(err != nil, "--%s is %q: %w", flag, *address, err)
	if err == nil {
		*address = full
	}
}

// advertisedClient returns AdvertiseClient, or else the best of the bound addresses for other
// hosts.
func (r *resolver) advertisedClient(bound []Address, hasTLS bool) (best Address) {
	if given := r.AdvertiseClient; given != "" {
		hasPlain := slices.ContainsFunc(bound, func(a Address) bool { return !a.TLS })
		return Address{HostPort: given, TLS: hasTLS && !(hasPlain && hasScheme(given, "http"))}
	}
	for _, a := range bound {
		if IsConcrete(a.HostPort) && (best.HostPort == "" || isLoopback(best.HostPort)) {
			best = a
		}
	}
	if best.HostPort == "" {
		return Address{HostPort: withPort(r.AdvertisePeer, bound[0].HostPort), TLS: bound[0].TLS}
	}
	return best
}

// hasScheme reports whether an address is a URL with that scheme.
func hasScheme(text, scheme string) bool {
	return strings.HasPrefix(strings.ToLower(strings.TrimSpace(text)), scheme+"://")
}

// readList parses the list of addresses in a flag. Addresses without http:// or
// https:// use TLS if secureByDefault is set; TLS is possible if hasTLS is.
func readList(
	flag, text string, port int, hasTLS, secureByDefault bool,
) ([]Address, error) {
	var list []Address
	for item := range strings.SplitSeq(text, ",") {
		typed, err := notation.ParseAddress(item, port)
		if err == nil && typed.Secure && !hasTLS {
			err = errNoTLS
		}
		if err == nil && typed.Port == 0 {
			return nil, noMetricsPort(typed.Host)
		}
		if err != nil {
			return nil, fmt.Errorf("--%s is %q: %w", flag, text, err)
		}
		address := typed.String()
		secure := typed.Secure || secureByDefault && !hasScheme(item, "http")
		a := Address{HostPort: address, TLS: secure}
		i := slices.IndexFunc(list,
			func(l Address) bool { return l.HostPort == address })
		switch {
		case i < 0:
			list = append(list, a)
		case list[i].TLS != a.TLS:
			return nil, fmt.Errorf("--%s has %s with TLS and without: give each a port of its own",
				flag, address)
		}
	}
	return list, nil
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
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
