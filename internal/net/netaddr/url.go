// Package netaddr has the addresses of nodes: TCP or Unix sockets, one or several.
//
// etcd's flags and API write them as URLs. Inside a cluster, all peer URLs of a node are one
// string, its peer address, which the core only compares:
//
//	https://b:2380,https://a:2380,unixs://peer.sock ──Peer──> a:2380,b:2380,unix://peer.sock
package netaddr

import (
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
)

// URL is a place to listen on or to dial.
type URL struct {
	// Addr is host:port or, with Unix, the path of a socket.
	Addr      string
	Unix, TLS bool
}

// Parse reads a URL with the scheme http, https, unix or unixs.
func Parse(text string) (URL, error) {
	if u, err := url.Parse(strings.TrimSpace(text)); err == nil && !strings.Contains(text, ",") {
		switch path := u.Opaque + u.Host + u.Path; u.Scheme {
		case "unix", "unixs":
			if path != "" && !strings.Contains(path, ",") {
				return URL{Addr: path, Unix: true, TLS: u.Scheme == "unixs"}, nil
			}
		case "http", "https":
			if _, _, err := net.SplitHostPort(u.Host); err == nil && len(u.Path) <= len("/") {
				return URL{Addr: u.Host, TLS: u.Scheme == "https"}, nil
			}
		}
	}
	return URL{}, fmt.Errorf("%q must be http://host:port, https://host:port, unix://path or "+
		"unixs://path", text)
}

// listBytesMax lets the addresses of a node fit into its hello.
const listBytesMax = 1200

// ParseList reads comma-separated URLs, at least one, and drops duplicates.
func ParseList(text string) (list []URL, err error) {
	if len(text) > listBytesMax {
		return nil, fmt.Errorf("the URLs have %d bytes, the limit is %d", len(text), listBytesMax)
	}
	for item := range strings.SplitSeq(text, ",") {
		u, err := Parse(item)
		if err != nil {
			return nil, err
		}
		if !slices.Contains(list, u) {
			list = append(list, u)
		}
	}
	return list, nil
}

// String returns the URL with its scheme.
func (u URL) String() string {
	scheme := "http"
	if u.Unix {
		scheme = "unix"
	}
	if u.TLS {
		scheme += "s"
	}
	return scheme + "://" + strings.ReplaceAll(u.Addr, "%", "%25")
}

// Short is String, but returns host:port for http.
func (u URL) Short() string {
	if u.Unix || u.TLS {
		return u.String()
	}
	return u.Addr
}

// Network returns the name of the network in package net.
func (u URL) Network() string {
	if u.Unix {
		return "unix"
	}
	return "tcp"
}

// Peer returns the peer address of a node with these URLs. Their order and TLS don't change it.
func Peer(urls []URL) string {
	var items []string
	for _, u := range urls {
		u.TLS = false
		items = append(items, u.Short())
	}
	slices.Sort(items)
	return strings.Join(slices.Compact(items), ",")
}

// Split returns the URLs in a peer address, or in any other list of results of Short.
func Split(address string) (urls []URL) {
	for item := range strings.SplitSeq(address, ",") {
		u, err := Parse(item)
		if err != nil {
			u = URL{Addr: item}
		}
		urls = append(urls, u)
	}
	return urls
}

// Check returns an error for what is no peer address.
func Check(address string) error {
	for _, u := range Split(address) {
		if _, _, err := net.SplitHostPort(u.Short()); err != nil && !u.Unix {
			return err
		}
	}
	return nil
}

// Overlap reports whether two peer addresses share a URL.
func Overlap(a, b string) bool {
	others := Split(b)
	return slices.ContainsFunc(Split(a), func(u URL) bool { return slices.Contains(others, u) })
}
