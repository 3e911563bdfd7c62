package certs

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/miruvor/miruvor/internal/notation"
)

// Files are paths of PEM files.
type Files struct {
	// Cert has the certificate, followed by any intermediate CAs. Key has its private key.
	Cert, Key string
	// DialCert and DialKey, if set, replace Cert and Key on connections that a node dials.
	DialCert, DialKey string
	// Authority is the CA bundle that verifies the other side. It may be empty.
	Authority string
}

// Set is the content of the files when they were read.
type Set struct {
	// Cert is nil if Files.Cert is empty. Its Leaf is set.
	Cert *tls.Certificate
	// DialCert is the same for Files.DialCert.
	DialCert *tls.Certificate
	// Authority is nil if Files.Authority is empty.
	Authority *x509.CertPool
	// expiries has one entry for each kind of certificate in the files, without Port.
	expiries []Expiry
	// sum is a checksum of the files.
	sum [sha256.Size]byte
}

// Load reads files. Errors name the file.
func Load(files Files) (*Set, error) {
	var contents [5][]byte
	for i, file := range []struct{ what, path string }{
		{"certificate", files.Cert},
		{"key", files.Key},
		{"authority", files.Authority},
		{"certificate", files.DialCert},
		{"key", files.DialKey},
	} {
		if file.path == "" {
			continue
		}
		var err error
		if contents[i], err = notation.ReadText(file.path); err != nil {
			return nil, fmt.Errorf("%s %s can't be read: %w", file.what, file.path, cause(err))
		}
	}
	s := &Set{sum: sha256.Sum256(bytes.Join(contents[:], []byte{0}))}
	if files.Cert != "" {
		var err error
		if s.Cert, err = pair(files, contents[0], contents[1]); err != nil {
			return nil, err
		}
		s.noteChain(kindOwn, files.Cert, contents[0])
	}
	if dial := (Files{Cert: files.DialCert, Key: files.DialKey}); dial.Cert != "" {
		var err error
		if s.DialCert, err = pair(dial, contents[3], contents[4]); err != nil {
			return nil, err
		}
		s.noteChain(kindDial, dial.Cert, contents[3])
	}
	if files.Authority != "" {
		found, err := authority(files.Authority, contents[2])
		if err != nil {
			return nil, err
		}
		s.Authority = x509.NewCertPool()
		for _, cert := range found {
			s.Authority.AddCert(cert)
			s.noteExpiry(kindAuthority, files.Authority, cert)
		}
	}
	return s, nil
}

// cause returns the error of a file without its path.
func cause(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		return path.Err
	}
	return err
}

// pair parses a certificate and its key.
func pair(files Files, cert, key []byte) (*tls.Certificate, error) {
	certs, err := Parse(cert)
	switch {
	case err != nil:
		return nil, fmt.Errorf("certificate %s: %w", files.Cert, err)
	case !hasKey(key):
		return nil, fmt.Errorf("key %s has no private key without a password", files.Key)
	}
	both, err := tls.X509KeyPair(cert, key)
	if err != nil && strings.Contains(err.Error(), "does not match") {
		return nil, fmt.Errorf("key %s is not the key of certificate %s", files.Key, files.Cert)
	}
	if err != nil {
		return nil, fmt.Errorf("certificate %s with key %s: %s", files.Cert, files.Key,
			strings.TrimPrefix(err.Error(), "tls: "))
	}
	both.Leaf = certs[0]
	return &both, nil
}

// hasKey reports whether a PEM file has a private key that is not encrypted.
func hasKey(text []byte) bool {
	for {
		var block *pem.Block
		if block, text = pem.Decode(text); block == nil {
			return false
		}
		if strings.HasSuffix(block.Type, "PRIVATE KEY") &&
			!strings.HasPrefix(block.Type, "ENCRYPTED") && block.Headers["DEK-Info"] == "" {
			return true
		}
	}
}

func authority(path string, text []byte) ([]*x509.Certificate, error) {
	found, err := Parse(text)
	if err != nil {
		return nil, fmt.Errorf("authority %s: %w", path, err)
	}
	return found, nil
}

// Parse returns the certificates of a PEM file. It is an error if there is none, or any damage.
func Parse(text []byte) ([]*x509.Certificate, error) {
	blocks, err := decodePEM(text, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	var found []*x509.Certificate
	for _, der := range blocks {
		cert, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("it can't be parsed: %w", err)
		}
		found = append(found, cert)
	}
	if len(found) == 0 {
		return nil, errors.New("the file has no certificate in PEM form")
	}
	return found, nil
}
