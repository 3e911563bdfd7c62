package config

import (
	"cmp"
	"net"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/net/netaddr"
	"github.com/miruvor/miruvor/internal/notation"
)

// AdvertisesPeerTLS reports whether the peer URLs of the members begin with https or unixs.
func (c *Resolved) AdvertisesPeerTLS() bool {
	return c.PeerTLS.Enabled() && (c.PeerURLs == nil || slices.ContainsFunc(c.PeerURLs, hasTLS))
}

func hasTLS(u netaddr.URL) bool { return u.TLS }

func isPlain(u netaddr.URL) bool { return !u.TLS }

func isRemote(u netaddr.URL) bool { return !u.Unix && !isLoopback(u.Addr) }

func isWildcard(u netaddr.URL) bool { return !u.Unix && !IsConcrete(u.Addr) }

// readURLs reads the URLs of a flag. A variable of Miruvor's may have addresses without a scheme
// instead, which get the defaults port and secure.
func (r *resolver) readURLs(flag, text string, port int, secure bool) []netaddr.URL {
	if text == "" {
		return nil
	}
	items := strings.Split(text, ",")
	for i, item := range items {
		if a, err := notation.ParseAddress(item, port); err == nil && !strings.Contains(item, "/") {
			items[i] = netaddr.URL{Addr: a.String(), TLS: secure}.String()
		}
	}
	urls, err := netaddr.ParseList(strings.Join(items, ","))
	r.refuseIf(err != nil, "--%s: %w", flag, err)
	return urls
}

// resolvePeerURLs sets the node's peer addresses. listed is its address among the members, or "".
// It returns node.Cluster.Plain.
func (r *resolver) resolvePeerURLs(out *Resolved, listed string, members []netaddr.URL) string {
	hasCert := out.PeerTLS.Enabled()
	bound := r.readURLs("peer", r.Peer, notation.PeerPort, hasCert)
	// Whether a node that verifies its peers does so at http URLs is up to package takeover.
	verifies := out.PeerTLS.Verification == certs.VerifyBoth && !r.AllowPlaintext
	if hasCert && (r.strict || !verifies) {
		r.checkUsesTLS("peer", bound)
	}
	secure := slices.ContainsFunc(bound, hasTLS)
	r.refuseIf(secure && !hasCert, "--peer is %q, which needs --peer-cert-file and "+
		"--peer-key-file, or --peer-auto-tls", r.Peer)
	out.PeerTLS.PlainAllowed = out.PeerTLS.PlainAllowed || !secure
	out.PeerURLs = r.readURLs("advertise-peer", cmp.Or(r.AdvertisePeer, listed), notation.PeerPort,
		secure)
	if out.PeerURLs == nil {
		out.PeerURLs = reachable(bound, "2380")
	}
	if hasCert && (!secure || !slices.ContainsFunc(bound, isPlain)) {
		r.refuseLostTLS("initial-advertise-peer-urls", out.PeerURLs)
		r.refuseLostTLS("initial-cluster", members)
	}
	r.unwiseIf(slices.ContainsFunc(out.PeerURLs, isWildcard),
		"--advertise-peer names every interface: only nodes on this machine can reach it there")
	r.Peer, r.AdvertisePeer = netaddr.Peer(withoutCovered(bound)), netaddr.Peer(out.PeerURLs)
	// An outdated list of members must not open a port that has TLS by now.
	return netaddr.Peer(slices.DeleteFunc(slices.Concat(bound, members), func(u netaddr.URL) bool {
		return u.TLS || slices.Contains(bound, netaddr.URL{Addr: u.Addr, Unix: u.Unix, TLS: true})
	}))
}

// resolveClientURLs sets the addresses for clients and metrics, and returns
// node.Config.MoreClients.
func (r *resolver) resolveClientURLs(out *Resolved) string {
	hasCert := out.ClientTLS.Enabled()
	bound := r.readURLs("client", r.Client, notation.ClientPort, hasCert)
	if hasCert {
		r.checkUsesTLS("client", bound)
	}
	metrics := r.readURLs("metrics", r.Metrics, 0, false)
	secure := slices.ContainsFunc(bound, hasTLS)
	r.refuseIf(secure && !hasCert,
		"--client is %q, which needs --cert-file and --key-file, or --auto-tls", r.Client)
	r.refuseIf(slices.ContainsFunc(metrics, hasTLS) && !hasCert, // tools look for etcd's message
		"client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url")
	r.unwiseIf(r.ClientCertRequired && slices.ContainsFunc(bound, isPlain),
		"clients need no certificate at the http URLs of --client")
	out.Clients, out.Metrics = listenAddresses(bound), listenAddresses(metrics)

	advertised := r.readURLs("advertise-client", r.AdvertiseClient, notation.ClientPort, secure)
	if advertised == nil {
		advertised = reachable(bound, "2379")
	}
	if hasCert && (!secure || !slices.ContainsFunc(bound, isPlain)) {
		r.refuseLostTLS("advertise-client-urls", advertised)
	}
	r.unwiseIf(slices.ContainsFunc(advertised, isWildcard), "--advertise-client names every "+
		"interface: clients on other machines can't use the list of members")
	slices.SortStableFunc(advertised, func(a, b netaddr.URL) int { return reach(b) - reach(a) })
	var addresses []string
	for _, u := range advertised {
		addresses = append(addresses, u.Short())
	}
	best, more, _ := strings.Cut(strings.Join(addresses, ","), ",")
	r.AdvertiseClient = best
	return more
}

// reach is higher for a URL that more clients can use.
func reach(u netaddr.URL) int {
	switch {
	case u.Unix:
		return 0
	case isWildcard(u), !isRemote(u):
		return 1
	}
	return 2
}

// reachable returns the URLs to advertise for bound ones. As in etcd, defaultPort stands for 0.
func reachable(bound []netaddr.URL, defaultPort string) (urls []netaddr.URL) {
	for _, u := range bound {
		if host, port, _ := net.SplitHostPort(u.Addr); !u.Unix {
			if isWildcard(u) {
				host = ownHost()
			}
			u.Addr = net.JoinHostPort(host, cmp.Or(strings.TrimLeft(port, "0"), defaultPort))
		}
		urls = append(urls, u)
	}
	return slices.Compact(urls)
}

// ownHost returns the machine's first address beyond loopback, or else localhost.
func ownHost() string {
	addresses, _ := net.InterfaceAddrs() // localhost will do
	for _, a := range addresses {
		if network, ok := a.(*net.IPNet); ok && network.IP.IsGlobalUnicast() {
			return network.IP.String()
		}
	}
	return "localhost"
}

// listenAddresses returns an Address for each socket. Two URLs may share one, with TLS and without.
func listenAddresses(urls []netaddr.URL) (list []Address) {
	for _, u := range withoutCovered(urls) {
		twin := Address{HostPort: u.Addr, Unix: u.Unix, TLS: !u.TLS}
		if i := slices.Index(list, twin); i >= 0 {
			list[i].TLS, list[i].AlsoPlain = true, true
		} else {
			list = append(list, Address{HostPort: u.Addr, Unix: u.Unix, TLS: u.TLS})
		}
	}
	return list
}

// withoutCovered drops URLs that the socket of another one serves already. etcd binds both, with
// --socket-reuse-port.
func withoutCovered(urls []netaddr.URL) (kept []netaddr.URL) {
	for _, u := range urls {
		if !slices.ContainsFunc(kept, func(k netaddr.URL) bool { return covers(k, u) }) {
			kept = slices.DeleteFunc(kept, func(k netaddr.URL) bool { return covers(u, k) })
			kept = append(kept, u)
		}
	}
	return kept
}

func covers(a, b netaddr.URL) bool {
	samePort := !a.Unix && !b.Unix && a.TLS == b.TLS && withPort(a.Addr, b.Addr) == a.Addr
	return samePort &&
		(isWildcard(a) || strings.Replace(b.Addr, "localhost", "127.0.0.1", 1) == a.Addr)
}
