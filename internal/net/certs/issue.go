package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"time"
)

// clockSkew is how far a new certificate is backdated, for machines whose clocks are behind.
const clockSkew = 5 * time.Minute

// Request describes a new certificate.
type Request struct {
	// Name is the common name.
	Name string
	// Hosts are the names and IP addresses of a node or server. A certificate without
	// any is a client's.
	Hosts []string
	// Lifetime is the time until the certificate expires.
	Lifetime time.Duration
}

// MakeAuthority writes a new CA certificate and its key to two new files.
func MakeAuthority(files Files, r Request) error {
	t := r.template()
	t.IsCA, t.BasicConstraintsValid, t.MaxPathLenZero = true, true, true
	t.KeyUsage, t.ExtKeyUsage = x509.KeyUsageCertSign|x509.KeyUsageCRLSign, nil
	return issue(files, t, nil)
}

// Make writes a new certificate and its key to two new files. signer signs it; if that
// is nil, it is self-signed.
func Make(files Files, signer *Set, r Request) error { return issue(files, r.template(), signer) }

// LoadSigner reads a CA certificate and its key.
func LoadSigner(files Files) (*Set, error) {
	set, err := Load(Files{Cert: files.Cert, Key: files.Key})
	if err == nil && !set.Cert.Leaf.IsCA {
		return nil, fmt.Errorf("certificate %s is no authority", files.Cert)
	}
	return set, err
}

// Renew replaces a certificate by a new one with the same names and key, valid from now
// on.
func Renew(files Files, signer *Set, lifetime time.Duration) error {
	set, err := Load(Files{Cert: files.Cert, Key: files.Key})
	if err != nil {
		return err
	}
	old := set.Cert.Leaf
	if old.IsCA {
		return fmt.Errorf("certificate %s is an authority, which can't be renewed: make a new one",
			files.Cert)
	}
	r := Request{Name: old.Subject.CommonName, Lifetime: lifetime}
	t := r.template()
	t.DNSNames, t.IPAddresses = old.DNSNames, old.IPAddresses
	t.KeyUsage, t.ExtKeyUsage = old.KeyUsage, old.ExtKeyUsage
	cert, err := sign(t, set.Cert.PrivateKey.(crypto.Signer), signer)
	if err != nil {
		return err
	}
	return replaceLeaf(files.Cert, cert)
}

// template returns the certificate that r describes, without a key.
func (r *Request) template() *x509.Certificate {
	now := time.Now()
	t := &x509.Certificate{
		Subject:   pkix.Name{CommonName: r.Name},
		NotBefore: now.Add(-clockSkew), NotAfter: now.Add(r.Lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if len(r.Hosts) > 0 {
		t.ExtKeyUsage = append(t.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	return t
}

// issue signs a certificate for a new key and writes both.
func issue(files Files, t *x509.Certificate, signer *Set) error {
	if _, err := os.Lstat(files.Cert); err == nil {
		return existsError(files.Cert)
	}
	cert, key, err := generate(t, signer)
	if err != nil {
		return err
	}
	if err := createFile(files.Key, key, keyMode); err != nil {
		return err
	}
	return createFile(files.Cert, cert, certMode)
}

// generate signs a certificate for a new key, and returns both in PEM form.
func generate(t *x509.Certificate, signer *Set) (cert, key []byte, err error) {
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		return nil, nil, err
	}
	cert, err = sign(t, private, signer)
	return cert, pemOf("PRIVATE KEY", der), err
}

// sign returns a certificate in PEM form.
func sign(t *x509.Certificate, key crypto.Signer, signer *Set) ([]byte, error) {
	parent, by := t, key
	if signer != nil {
		parent, by = signer.Cert.Leaf, signer.Cert.PrivateKey.(crypto.Signer)
		if t.NotAfter.After(parent.NotAfter) {
			t.NotAfter = parent.NotAfter // it can't outlast the authority's
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, t, parent, key.Public(), by)
	if err != nil {
		return nil, err
	}
	return pemOf("CERTIFICATE", der), nil
}
