package certs

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// CipherSuites returns the suites with these names, which may be Go's or etcd's.
func CipherSuites(names []string) ([]*tls.CipherSuite, error) {
	known := append(tls.CipherSuites(), tls.InsecureCipherSuites()...)
	var suites []*tls.CipherSuite
	for _, name := range names {
		full := strings.ToUpper(name)
		if strings.HasSuffix(full, "_WITH_CHACHA20_POLY1305") {
			full += "_SHA256"
		}
		at := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return s.Name == full })
		if at < 0 {
			return nil, fmt.Errorf("%s is no cipher suite; known are %s", name, suiteNames())
		}
		suites = append(suites, known[at])
	}
	return suites, nil
}

func suiteNames() string {
	var names []string
	for _, suite := range tls.CipherSuites() {
		names = append(names, suite.Name)
	}
	return strings.Join(names, ", ")
}
