package notation

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
)

// The default ports, as in etcd.
const (
	ClientPort = 2379
	PeerPort   = 2380
)

// PortMax is the highest port.
const PortMax = 65535

// Address is a host and a port, as they were typed.
type Address struct {
	// Secure is true if the address started with https://.
	Secure bool
	// Host is empty in ":2379". An IPv6 address has no brackets.
	Host string
	Port int
}

// String is host:port.
func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(a.Port)) }

// errScheme rejects schemes other than http and https.
var errScheme = errors.New("it must be host:port, http://host:port or https://host:port")

// ParseAddress parses host:port, :port, or a bare host, which gets the given port. An
// http:// or https:// prefix and a trailing slash are optional. An IPv6 address needs
// brackets only if its last group could be mistaken for a port.
func ParseAddress(text string, port int) (Address, error) { return parseAddress(text, port, 1) }

// ParseListenAddress is like ParseAddress, but also accepts port 0, for any free port.
func ParseListenAddress(text string, port int) (Address, error) {
	return parseAddress(text, port, 0)
}

func parseAddress(text string, port, portMin int) (Address, error) {
	text = strings.TrimSpace(text)
	scheme, rest, isURL := strings.Cut(text, "://")
	if !isURL {
		scheme, rest = "http", text
	}
	a := Address{Secure: strings.EqualFold(scheme, "https")}
	if !a.Secure && !strings.EqualFold(scheme, "http") {
		return a, errScheme
	}
	rest = strings.TrimRight(rest, "/")
	switch {
	case strings.ContainsAny(rest, "/?#@"):
		return a, errors.New("it has more than host and port")
	case rest == "":
		return a, errors.New("it must be host:port")
	case strings.ContainsFunc(rest, func(r rune) bool { return r <= ' ' || Lookalike(r) != "" }):
		return a, errors.New("it must be one host:port, without spaces")
	case strings.Contains(rest, ","):
		return a, errors.New("it must be one host:port, not several")
	case strings.HasSuffix(rest, ":") && !strings.HasSuffix(rest, "::"):
		return a, errors.New("the port behind its colon is missing")
	}
	host, digits, err := splitPort(rest)
	if err != nil {
		return a, err
	}
	a.Host, a.Port = host, port
	if digits == "" {
		if isURL {
			// To browsers such a URL means port 80.
			return a, fmt.Errorf("its port is missing: write %s://%s", scheme, a)
		}
		return a, nil
	}
	a.Port, err = strconv.Atoi(digits)
	if err != nil || a.Port < portMin || a.Port > PortMax {
		return a, fmt.Errorf("the port must be from %d to %d", portMin, PortMax)
	}
	return a, nil
}

// splitPort splits text into a host and a possibly empty port.
func splitPort(text string) (host, port string, err error) {
	if inner, ok := strings.CutPrefix(text, "["); ok {
		host, port, ok = strings.Cut(inner, "]")
		if _, err := netip.ParseAddr(host); !ok || err != nil || port != "" && port[0] != ':' {
			return "", "", errors.New("it must be an IPv6 address like [::1]:2379")
		}
		return host, strings.TrimPrefix(port, ":"), nil
	}
	last := strings.LastIndexByte(text, ':')
	if last != strings.IndexByte(text, ':') {
		return splitBare(text, last)
	}
	if last >= 0 {
		return text[:last], text[last+1:], nil
	}
	if _, err := strconv.Atoi(text); err == nil {
		return "", "", fmt.Errorf("it must be host:port: write 127.0.0.1:%[1]s, or :%[1]s", text)
	}
	return text, "", nil
}

// splitBare accepts an IPv6 address without brackets, unless its last group looks like a port.
func splitBare(text string, last int) (host, port string, err error) {
	_, whole := netip.ParseAddr(text)
	_, before := netip.ParseAddr(text[:last])
	_, number := strconv.Atoi(text[last+1:])
	const portDigits = 4
	if before == nil && number == nil && (whole != nil || len(text)-last > portDigits) {
		return "", "", fmt.Errorf("an IPv6 address with a port needs brackets: write [%s]:%s",
			text[:last], text[last+1:])
	}
	if whole != nil {
		return "", "", errors.New("it must be host:port")
	}
	return text, "", nil
}

// List splits text at commas and white space, dropping empty items.
func List(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r <= ' ' })
}
