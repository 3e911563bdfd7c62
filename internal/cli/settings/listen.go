package settings

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/server"
)

// readListen parses the list of addresses in a flag. Addresses without http:// or
// https:// use TLS if secureByDefault is set; TLS is possible if hasTLS is.
func readListen(
	flag, text string, port int, hasTLS, secureByDefault bool,
) ([]server.ListenAddress, error) {
	var list []server.ListenAddress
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
		a := server.ListenAddress{address, typed.Secure || secureByDefault && !isHTTP(item)}
		i := slices.IndexFunc(list,
			func(l server.ListenAddress) bool { return l.Address == address })
		switch {
		case i < 0:
			list = append(list, a)
		case list[i].Secure != a.Secure:
			return nil, fmt.Errorf("--%s has %s with TLS and without: give each a port of its own",
				flag, address)
		}
	}
	return list, nil
}

var errNoTLS = errors.New("TLS is not switched on there: see miruvor cert --help, or write http://")

// isHTTP reports whether an address begins with http://.
func isHTTP(text string) bool {
	scheme, _, isURL := strings.Cut(strings.TrimSpace(text), "://")
	return isURL && strings.EqualFold(scheme, "http")
}

// reachable returns the address that is best for other hosts: none of loopback if there
// is a choice. It is empty if all addresses are of every interface.
func reachable(list []server.ListenAddress) (best server.ListenAddress) {
	for _, a := range list {
		if IsConcrete(a.Address) && (best.Address == "" || isLoopback(best.Address)) {
			best = a
		}
	}
	return best
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
