package certs

import (
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestExpiryOfTheWholeChain(t *testing.T) {
	p := newPKI(t)
	files := p.make("node", 20*time.Hour, "localhost")
	chain, err := os.ReadFile(files.Cert)
	p.check(err)
	for i, name := range []string{"late", "early"} {
		lifetime := time.Duration(2-i) * time.Hour
		p.check(MakeAuthority(p.files(name), Request{Name: name, Lifetime: lifetime}))
		more, err := os.ReadFile(p.files(name).Cert)
		p.check(err)
		chain = append(chain, more...)
	}
	p.check(os.WriteFile(files.Cert, chain, 0o600))
	var log strings.Builder
	source, err := NewSource(files, "peer", slog.New(slog.NewTextHandler(&log, nil)))
	p.check(err)

	var got []string
	for _, e := range source.expiries() {
		got = append(got, fmt.Sprintf("%s %s %v %v", e.Kind, e.Cert.Subject.CommonName,
			e.IsDue(time.Now()), e.IsDue(time.Now().Add(16*time.Hour))))
	}
	want := []string{
		"intermediate early true true", "own node false true", "authority authority true true",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if source.warnOfExpiry(time.Now()); !strings.Contains(log.String(), "=intermediate") {
		t.Errorf("the log does not name the intermediate:\n%s", &log)
	}
}
