package overview

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

const adviceRenew = "Replace the file; no restart is needed."

// diagnoseCertificates reports expired certificates, and warns of those that are due. It names
// each once, however many nodes and ports use it.
func (t *View) diagnoseCertificates() {
	var due []kv.Certificate
	holders := map[kv.Certificate][]string{}
	for _, n := range t.Nodes {
		for _, c := range n.Certificates {
			c.Port, c.Expires = "", c.Expires.UTC()
			if c.Due && holders[c] == nil {
				due = append(due, c)
			}
			holders[c] = append(holders[c], n.Name)
		}
	}
	for _, c := range due {
		what := fmt.Sprintf("the %s %q of %s", strings.TrimPrefix(c.Kind+" certificate", "own "),
			c.Name, strings.Join(slices.Compact(holders[c]), ", "))
		if c.Expired {
			t.report("%s expired on %s", what, FormatTime(c.Expires))
			t.advise(adviceRenew)
		} else {
			t.Warnings = append(t.Warnings,
				fmt.Sprintf("%s expires on %s. %s", what, FormatTime(c.Expires), adviceRenew))
		}
	}
}

// FirstExpiry returns when the first certificate of any node expires, zero if there is none.
func (t *View) FirstExpiry() (first time.Time) {
	for _, n := range t.Nodes {
		for _, c := range n.Certificates {
			if first.IsZero() || c.Expires.Before(first) {
				first = c.Expires
			}
		}
	}
	return first
}
