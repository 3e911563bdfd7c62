package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/miruvor/miruvor/internal/kv"
)

// findCertificates reports expired certificates, and warns of those that are due. It names
// each once, however many nodes and ports use it.
func (v *Verdict) findCertificates() {
	var due []kv.Certificate
	holders := map[kv.Certificate][]string{}
	for _, n := range v.Nodes {
		for _, cert := range n.Certificates {
			cert.Port, cert.Expires = "", cert.Expires.UTC()
			if cert.Due && holders[cert] == nil {
				due = append(due, cert)
			}
			holders[cert] = append(holders[cert], n.Name)
		}
	}
	for _, cert := range due {
		what := fmt.Sprintf("the %s %q of %s", strings.TrimPrefix(cert.Kind+" certificate", "own "),
			cert.Name, strings.Join(slices.Compact(holders[cert]), ", "))
		if cert.Expired {
			v.report(CertificateExpired, 0, "%s expired on %s", what, FormatTime(cert.Expires))
		} else {
			v.notice(CertificateDue, 0, "%s expires on %s", what, FormatTime(cert.Expires))
		}
		v.advise("Replace the file; no restart is needed.")
	}
}
