package certs

import (
	"crypto/x509"
	"fmt"
	"strings"
)

// Names, if not empty, restrict certificates: each must have one of them as its common name, or be
// valid for it. With the prefix "cn:" or "host:", a name counts only as the one or the other.
type Names []string

// match reports whether the names allow a certificate (exact), and whether it has one of them in
// the place that the prefix excludes (crossed).
func (n Names) match(cert *x509.Certificate) (exact, crossed bool) {
	for _, name := range n {
		name, onlyCN := strings.CutPrefix(name, "cn:")
		name, onlyHost := strings.CutPrefix(name, "host:")
		isCN, isHost := cert.Subject.CommonName == name, cert.VerifyHostname(name) == nil
		exact = exact || isCN && !onlyHost || isHost && !onlyCN
		crossed = crossed || isCN && onlyHost || isHost && onlyCN
	}
	return exact || len(n) == 0, crossed
}

// refuse returns the error for a certificate without an allowed name. It ends with etcd's message.
func (n Names) refuse(cert *x509.Certificate) error {
	return fmt.Errorf("the certificate is of %s, and allowed are %s (client certificate "+
		"authentication failed)", describe(cert), strings.Join(n, ", "))
}
