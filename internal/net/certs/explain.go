package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"
	"time"
)

// explained is an error with a text for users.
type explained struct {
	text  string
	cause error
}

func (e *explained) Error() string { return e.text }

func (e *explained) Unwrap() error { return e.cause }

// Explain returns the error of a handshake in plain words if it is a known one,
// otherwise err. The result wraps err.
func Explain(err error) error {
	if err == nil {
		return nil
	}
	if text := explain(err); text != "" {
		return &explained{text, err}
	}
	return err
}

// IsExplained reports whether Explain has recognized err as that of a handshake.
func IsExplained(err error) bool {
	_, ok := errors.AsType[*explained](err)
	return ok
}

func explain(err error) string {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return "the other side does not speak TLS"
	}
	if unknown, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return explainAuthority(unknown.Cert)
	}
	if name, ok := errors.AsType[x509.HostnameError](err); ok {
		return fmt.Sprintf("the certificate is of %s, not of %s",
			describe(name.Certificate), name.Host)
	}
	if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); ok {
		return explainInvalid(&invalid)
	}
	for _, known := range plainTexts {
		if strings.Contains(err.Error(), known.text) {
			return known.meaning
		}
	}
	return ""
}

// plainTexts are errors of crypto/tls without a type of their own. Those that begin
// with "remote error" are alerts of the other side (RFC 8446, 6.2).
var plainTexts = []struct{ text, meaning string }{
	{
		"client didn't provide a certificate",
		"the client has shown no certificate, and one is required",
	},
	{
		"client offered only unsupported versions",
		"the client offers only older versions of TLS",
	},
	{
		"no cipher suite supported by both",
		"the two sides have no cipher suite in common",
	},
	{
		"local error: tls: bad record MAC", // Go's reading of OpenSSL's alerts
		"the other side has ended the handshake; it may not accept this side's certificate",
	},
	{
		"remote error: tls: certificate required",
		"the other side requires a certificate, and none was given",
	},
	{
		"remote error: tls: unknown certificate authority",
		"the other side does not know the authority of this side's certificate",
	},
	{
		"remote error: tls: expired certificate",
		"the other side says that this side's certificate has expired",
	},
	{badCertificate, refusedCertificate + " (" + badCertificate + ")"},
	{"remote error: tls: unknown certificate", refusedCertificate},
	{
		"remote error: tls: protocol version not supported",
		"the two sides have no version of TLS in common",
	},
}

const (
	badCertificate     = "remote error: tls: bad certificate"
	refusedCertificate = "the other side refuses this side's certificate; its log may say why"
)

func explainAuthority(cert *x509.Certificate) string {
	if cert == nil {
		return "the certificate is signed by an authority that is not known here"
	}
	if cert.Issuer.String() == cert.Subject.String() {
		return fmt.Sprintf("the certificate of %s is self-signed, and not known here",
			describe(cert))
	}
	return fmt.Sprintf("the certificate of %s is signed by an authority that is not known here "+
		"(%s)", describe(cert), cert.Issuer)
}

func explainInvalid(err *x509.CertificateInvalidError) string {
	cert := err.Cert
	switch {
	case err.Reason == x509.Expired && time.Now().Before(cert.NotBefore):
		return fmt.Sprintf("the certificate of %s is valid only from %s: compare the clocks",
			describe(cert), cert.NotBefore.Format(time.RFC3339))
	case err.Reason == x509.Expired:
		return fmt.Sprintf("the certificate of %s has expired on %s",
			describe(cert), cert.NotAfter.Format(time.RFC3339))
	case err.Reason == x509.IncompatibleUsage:
		return fmt.Sprintf("the certificate of %s is not for this use: a server's needs the "+
			"extended key usage serverAuth, a client's clientAuth, a node's both", describe(cert))
	}
	return ""
}
