package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Year is the unit for the lifetime of self-signed certificates.
const Year = 365 * 24 * time.Hour

// SelfSign writes a self-signed certificate to files, unless they have one that is valid for the
// needed hosts and does not expire soon.
func SelfSign(files Files, r Request, needed []string) error {
	if set, err := Load(files); err == nil && set.covers(needed) &&
		time.Until(set.Cert.Leaf.NotAfter) > expiryNotice {
		return nil
	}
	for _, path := range []string{files.Cert, files.Key} {
		if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	if err := os.MkdirAll(filepath.Dir(files.Cert), 0o700); err != nil {
		return err
	}
	return Make(files, nil, r)
}

// NewEphemeralSource returns a Source with a self-signed certificate that exists only in memory,
// for peers that do not verify it. It has no files to Watch.
func NewEphemeralSource(name, port string) (*Source, error) {
	r := Request{Name: name, Hosts: []string{"localhost"}, Lifetime: 100 * Year}
	cert, key, err := generate(r.template(), nil)
	if err != nil {
		return nil, err
	}
	both, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, err
	}
	s := &Source{port: port}
	s.latest.Store(&Set{Cert: &both})
	return s, nil
}

func (s *Set) covers(hosts []string) bool {
	for _, host := range hosts {
		if s.Cert.Leaf.VerifyHostname(host) != nil {
			return false
		}
	}
	return true
}

// Fingerprint returns the certificate's SHA-256 in the format of browsers and openssl.
func (s *Set) Fingerprint() string {
	sum := sha256.Sum256(s.Cert.Leaf.Raw)
	return strings.ReplaceAll(fmt.Sprintf("% X", sum), " ", ":")
}
