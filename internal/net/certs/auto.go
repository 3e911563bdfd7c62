package certs

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// selfSignedLifetime is the lifetime of the certificates of SelfSigned.
const selfSignedLifetime = 365 * 24 * time.Hour

// SelfSigned returns a self-signed certificate in a directory, for a server with these
// hosts. It creates a new one if there is none, if the current one expires soon, or if
// it lacks a host.
func SelfSigned(dir, name string, hosts []string) (Files, error) {
	path := filepath.Join(dir, "auto-tls")
	files := Files{Cert: path + ".crt", Key: path + ".key"}
	if set, err := Load(files); err == nil && set.covers(hosts) &&
		time.Until(set.Cert.Leaf.NotAfter) > expiryNotice {
		return files, nil
	}
	for _, path := range []string{files.Cert, files.Key} {
		if err := os.Remove(path); err != nil && !os.IsNotExist(err) {
			return files, err
		}
	}
	r := Request{Name: name, Hosts: hosts, Lifetime: selfSignedLifetime}
	return files, Make(files, nil, r)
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
