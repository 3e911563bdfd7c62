package certs

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"fmt"
	"sync/atomic"

	"github.com/miruvor/miruvor/internal/notation"
)

// RevocationList is a file of revoked certificates, in DER or PEM form. As in etcd, it is read for
// each handshake, and only serial numbers count. It is safe for concurrent use.
type RevocationList struct {
	path string
	last atomic.Pointer[revocations]
}

// revocations are the content of a file, and the serial numbers in it.
type revocations struct {
	content []byte
	serials map[string]bool
}

// NewRevocationList returns the list in a file. For "" it returns nil, which revokes nothing.
func NewRevocationList(path string) *RevocationList {
	if path == "" {
		return nil
	}
	return &RevocationList{path: path}
}

// Check returns an error if a certificate of chain is revoked, or if the list can't be read.
func (l *RevocationList) Check(chain []*x509.Certificate) error {
	if l == nil {
		return nil
	}
	revoked, err := l.read()
	if err != nil {
		return fmt.Errorf("revocation list %s can't be read, so no certificate is accepted: %w",
			l.path, cause(err))
	}
	for _, cert := range chain {
		if revoked.serials[cert.SerialNumber.String()] {
			return fmt.Errorf("the certificate of %s, serial %x, is revoked by %s",
				describe(cert), cert.SerialNumber, l.path)
		}
	}
	return nil
}

func (l *RevocationList) read() (*revocations, error) {
	content, err := notation.ReadText(l.path)
	if err != nil {
		return nil, err
	}
	if last := l.last.Load(); last != nil && bytes.Equal(last.content, content) {
		return last, nil
	}
	lists, err := parseLists(content)
	if err != nil {
		return nil, err
	}
	r := &revocations{content: content, serials: map[string]bool{}}
	for _, list := range lists {
		for i := range list.RevokedCertificateEntries {
			r.serials[list.RevokedCertificateEntries[i].SerialNumber.String()] = true
		}
	}
	l.last.Store(r)
	return r, nil
}

// parseLists returns the lists of a file. It is an error if there is none, or any damage.
func parseLists(content []byte) (lists []*x509.RevocationList, err error) {
	if _, err := x509.ParseRevocationList(content); err != nil { // it is not in DER form
		blocks, pemErr := decodePEM(content, "X509 CRL")
		if len(blocks) == 0 {
			return nil, cmp.Or(pemErr, err)
		}
		content = bytes.Join(blocks, nil)
	}
	for lists == nil || len(bytes.TrimSpace(content)) > 0 {
		list, err := x509.ParseRevocationList(content)
		if err != nil {
			return nil, err
		}
		lists, content = append(lists, list), content[len(list.Raw):]
	}
	return lists, nil
}
