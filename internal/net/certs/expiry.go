package certs

import (
	"crypto/x509"
	"slices"
	"sync"
	"time"
)

// expiryNotice is how long before its expiry a certificate causes warnings.
const expiryNotice = 30 * 24 * time.Hour

// The kinds of certificates in a chain.
const (
	kindOwn          = "own"
	kindDial         = "dial"
	kindIntermediate = "intermediate"
	kindAuthority    = "authority"
)

// Expiry is the certificate that expires first among those of one kind and port.
type Expiry struct {
	// Port is "client" or "peer"; Kind is "own", "dial", "intermediate" or "authority".
	Port, Kind string
	Cert       *x509.Certificate
	file       string
}

// IsDue reports whether the certificate should have been renewed by now. A node's own may be
// short-lived on purpose, so it is due only in the last quarter of its life.
func (e Expiry) IsDue(now time.Time) bool {
	notice := expiryNotice
	if e.Kind == kindOwn || e.Kind == kindDial {
		notice = min(notice, e.Cert.NotAfter.Sub(e.Cert.NotBefore)/4)
	}
	return e.Cert.NotAfter.Sub(now) <= notice
}

// noteChain notes the expiries in a valid certificate file. kind is that of its first certificate.
func (s *Set) noteChain(kind, file string, text []byte) {
	chain, _ := Parse(text)
	for _, cert := range chain {
		s.noteExpiry(kind, file, cert)
		kind = kindIntermediate
	}
}

func (s *Set) noteExpiry(kind, file string, cert *x509.Certificate) {
	e := Expiry{Kind: kind, Cert: cert, file: file}
	switch i := slices.IndexFunc(s.expiries, func(e Expiry) bool { return e.Kind == kind }); {
	case i < 0:
		s.expiries = append(s.expiries, e)
	case cert.NotAfter.Before(s.expiries[i].Cert.NotAfter):
		s.expiries[i] = e
	}
}

// expiries returns an Expiry for each kind that the source has, the earliest first.
func (s *Source) expiries() []Expiry {
	list := slices.SortedStableFunc(slices.Values(s.Latest().expiries), func(a, b Expiry) int {
		return a.Cert.NotAfter.Compare(b.Cert.NotAfter)
	})
	for i := range list {
		list[i].Port = s.port
	}
	return list
}

// expiry returns the earliest expiry of all certificates, or zero if there are none.
func (s *Source) expiry() time.Time {
	if list := s.expiries(); len(list) > 0 {
		return list[0].Cert.NotAfter
	}
	return time.Time{}
}

func (s *Source) warnOfExpiry(now time.Time) {
	for _, e := range s.expiries() {
		end := e.Cert.NotAfter
		switch left := end.Sub(now); {
		case left <= 0:
			s.log.Error("certificate has expired: replace the file; no restart is needed",
				"port", s.port, "file", e.file, "expired", end, "certificate", e.Kind)
		case left <= expiryNotice:
			s.log.Warn("certificate expires soon: replace the file; no restart is needed",
				"port", s.port, "file", e.file, "expires", end, "days", int(left.Hours()/24),
				"certificate", e.Kind)
		}
	}
}

// Sources are the sources of a node's ports. It is safe for concurrent use. A nil *Sources stays
// empty.
type Sources struct {
	mu   sync.Mutex
	list []*Source
}

// Add adds the source of a port.
func (s *Sources) Add(source *Source) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, source)
}

// Expiries returns an Expiry for each port and kind.
func (s *Sources) Expiries() (list []Expiry) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, source := range s.list {
		list = append(list, source.expiries()...)
	}
	return list
}
