package certs

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// CipherSuites returns the suites of TLS 1.2 with these names, which may be Go's or
// etcd's. Suites of TLS 1.3 are accepted and left out: they can't be chosen.
func CipherSuites(names []string) ([]uint16, error) {
	var ids []uint16
	for _, name := range names {
		isSuite := func(s *tls.CipherSuite) bool { return strings.EqualFold(s.Name, name) }
		secure := tls.CipherSuites()
		switch at := slices.IndexFunc(secure, isSuite); {
		case at >= 0 && slices.Contains(secure[at].SupportedVersions, tls.VersionTLS12):
			ids = append(ids, secure[at].ID)
		case at >= 0:
		case slices.ContainsFunc(tls.InsecureCipherSuites(), isSuite):
			return nil, fmt.Errorf("%s is not secure; leave it out", name)
		default:
			return nil, fmt.Errorf("%s is no cipher suite; known are %s", name, suiteNames())
		}
	}
	return ids, nil
}

func suiteNames() string {
	var names []string
	for _, suite := range tls.CipherSuites() {
		names = append(names, suite.Name)
	}
	return strings.Join(names, ", ")
}
