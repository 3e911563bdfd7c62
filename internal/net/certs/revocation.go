package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"sync/atomic"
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
	content, err := os.ReadFile(l.path)
	if err != nil {
		return nil, err
	}
	if last := l.last.Load(); last != nil && bytes.Equal(last.content, content) {
		return last, nil
	}
	r := &revocations{content: content, serials: map[string]bool{}}
	for _, der := range splitLists(content) {
		list, err := x509.ParseRevocationList(der)
		if err != nil {
			return nil, err
		}
		for i := range list.RevokedCertificateEntries {
			r.serials[list.RevokedCertificateEntries[i].SerialNumber.String()] = true
		}
	}
	l.last.Store(r)
	return r, nil
}

// splitLists returns the lists of a file in DER form. A PEM file may have several.
func splitLists(content []byte) (lists [][]byte) {
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "X509 CRL" {
			lists = append(lists, block.Bytes)
		}
	}
	if lists == nil {
		return [][]byte{content}
	}
	return lists
}
