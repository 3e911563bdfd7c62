package etcdclient

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"github.com/miruvor/miruvor/internal/core/tenancy"
	"github.com/miruvor/miruvor/internal/follow"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/certs"
	"github.com/miruvor/miruvor/internal/notation"
)

// ParseEndpoints returns endpoints as people type them in the form of Options. One without a scheme
// gets https if hasTLS is set.
func ParseEndpoints(typed []string, hasTLS bool) (endpoints []string, _ error) {
	all := strings.Join(typed, ",")
	if strings.Contains(all, "@") { // no error may quote a password
		return nil, errors.New("a URL takes no user; set MIRUVOR_FOLLOW_USER=name:password")
	}
	for _, endpoint := range notation.List(all) {
		address, err := notation.ParseAddress(endpoint, notation.ClientPort)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", endpoint, err)
		}
		scheme := "http://"
		if address.Secure || hasTLS && !strings.Contains(endpoint, "://") {
			scheme = "https://"
		}
		address.Host = cmp.Or(address.Host, "127.0.0.1")
		endpoints = append(endpoints, scheme+address.String())
	}
	return endpoints, nil
}

// endpointsMax bounds the connections of one tenant.
const endpointsMax = 16

// OptionsOf returns the options for the source of a tenant, or kv.ErrInvalid.
func OptionsOf(a follow.Address) (o Options, err error) {
	o = Options{User: a.User, Password: a.Password, Tenant: a.Tenant}
	o.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	o.Endpoints, err = ParseEndpoints(a.Endpoints, a.Authority != "" || a.Cert != "")
	switch {
	case err != nil:
		return o, kv.Invalid("follow: %v", err)
	case len(o.Endpoints) == 0 || len(o.Endpoints) > endpointsMax:
		return o, kv.Invalid("follow: %d endpoints; give 1 to %d", len(o.Endpoints), endpointsMax)
	case a.Tenant != "" && tenancy.CheckName(a.Tenant) != nil:
		return o, kv.Invalid("follow: %q is not the name of a tenant", a.Tenant)
	case (a.Cert == "") != (a.Key == ""):
		return o, kv.Invalid("follow: a certificate and its key go together")
	}
	if a.Authority != "" {
		found, err := certs.Parse([]byte(a.Authority))
		if err != nil {
			return o, kv.Invalid("follow: cacert: %v", err)
		}
		o.TLS.RootCAs = x509.NewCertPool()
		for _, cert := range found {
			o.TLS.RootCAs.AddCert(cert)
		}
	}
	if a.Cert != "" {
		if _, err := certs.Parse([]byte(a.Cert)); err != nil {
			return o, kv.Invalid("follow: cert and key: %v", err)
		}
		pair, err := tls.X509KeyPair([]byte(a.Cert), []byte(a.Key))
		if err != nil {
			return o, kv.Invalid("follow: cert and key: %v", err)
		}
		o.TLS.Certificates = []tls.Certificate{pair}
	}
	return o, nil
}
