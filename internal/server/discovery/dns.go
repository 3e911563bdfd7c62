package discovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/miruvor/miruvor/internal/net/netaddr"
)

// lookUp reads the members from SRV records. These have no names, so it names the other members
// after their addresses.
func (s *Settings) lookUp(ctx context.Context, self Self, log *slog.Logger) (string, error) {
	secure, secureErr := s.records(ctx, "etcd-server-ssl", true)
	plain, plainErr := s.records(ctx, "etcd-server", false)
	urls := slices.Concat(secure, plain)
	if len(urls) == 0 {
		return "", errors.Join(fmt.Errorf("%s has no SRV records of members", s.Domain),
			secureErr, plainErr)
	}
	var own, members []string
	for _, u := range self.URLs {
		own = append(own, s.resolve(ctx, u, log)...)
	}
	isOwn := func(address string) bool { return slices.Contains(own, address) }
	found := map[string]bool{}
	for _, u := range urls {
		name := u.Addr
		if slices.ContainsFunc(s.resolve(ctx, u, log), isOwn) {
			name, found[u.Addr] = self.Name, true
		}
		members = append(members, name+"="+u.String())
	}
	if len(found) != 1 {
		return "", fmt.Errorf("one SRV record of %s must lead to --initial-advertise-peer-urls "+
			"%v, but %d of %v do", s.Domain, self.URLs, len(found), urls)
	}
	slices.Sort(members)
	return strings.Join(members, ","), nil
}

func (s *Settings) records(ctx context.Context, service string, tls bool) ([]netaddr.URL, error) {
	if s.Suffix != "" {
		service += "-" + s.Suffix
	}
	_, records, err := s.Resolver.LookupSRV(ctx, service, "tcp", s.Domain)
	var urls []netaddr.URL
	for _, r := range records {
		host, port := strings.TrimSuffix(r.Target, "."), strconv.Itoa(int(r.Port))
		urls = append(urls, netaddr.URL{Addr: net.JoinHostPort(host, port), TLS: tls})
	}
	return urls, err
}

// resolve returns the spellings of a URL's host:port: its own, and those with an IP address.
func (s *Settings) resolve(ctx context.Context, u netaddr.URL, log *slog.Logger) []string {
	host, port, _ := net.SplitHostPort(u.Addr)
	ips, err := s.Resolver.LookupHost(ctx, host)
	if err != nil {
		log.Warn("a member's host has no address yet", "host", host, "error", err)
	}
	spellings := []string{u.Addr}
	for _, ip := range ips {
		spellings = append(spellings, net.JoinHostPort(ip, port))
	}
	return spellings
}
