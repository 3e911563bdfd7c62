package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
)

// Names, if not empty, restrict certificates: each must have one of them as its common name, or be
// valid for it. With the prefix "cn:" or "host:", a name counts only as the one or the other.
type Names []string

// allow reports whether the names allow a certificate.
func (n Names) allow(cert *x509.Certificate) bool {
	return len(n) == 0 || slices.ContainsFunc(n, func(name string) bool {
		name, onlyCN := strings.CutPrefix(name, "cn:")
		name, onlyHost := strings.CutPrefix(name, "host:")
		return !onlyHost && cert.Subject.CommonName == name ||
			!onlyCN && cert.VerifyHostname(name) == nil
	})
}

// refuse returns the error for a certificate without an allowed name. It ends with etcd's message.
func (n Names) refuse(cert *x509.Certificate) error {
	return fmt.Errorf("the certificate is of %s, and allowed are %s (client certificate "+
		"authentication failed)", describe(cert), strings.Join(n, ", "))
}
