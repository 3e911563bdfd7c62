package offline

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/cli/term"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/notation"
)

// sectionJSON is a tenant in a backup.
type sectionJSON struct {
	Name       string      `json:"name"`
	Revision   kv.Revision `json:"revision"`
	Keys       int64       `json:"keys"`
	Leases     int64       `json:"leases"`
	QuotaBytes int64       `json:"quota_bytes"`
}

type sections []sectionJSON

// add implements backup.Sink.Tenant.
func (s *sections) add(t backup.Tenant) backup.Sink {
	*s = append(*s, sectionJSON{Name: t.Name, Revision: t.Revision, QuotaBytes: t.QuotaBytes})
	last := &(*s)[len(*s)-1]
	return backup.Sink{
		Key:   func(*kv.KeyValue) error { last.Keys++; return nil },
		Lease: func(*kv.Lease) error { last.Leases++; return nil },
		Void:  func() { *s = (*s)[:len(*s)-1] },
	}
}

// lack returns the names of the tenants that have no section.
func (s *sections) lack(listed []auth.Tenant) (names []string) {
	for _, t := range listed {
		if !slices.ContainsFunc(*s, func(has sectionJSON) bool { return has.Name == t.Name }) {
			names = append(names, t.Name)
		}
	}
	return names
}

// ownerFields says whose keys a file has, if it is a tenant's.
func ownerFields(s *auth.TenantSettings) []term.Field {
	if s == nil {
		return nil
	}
	text := fmt.Sprintf("%q, with a quota of %s", s.Name, notation.Size(s.QuotaBytes))
	if len(s.Prefix) > 0 {
		text += fmt.Sprintf(" and the prefix %q", s.Prefix)
	}
	return []term.Field{{"tenant", text}}
}

// tenantFields describes the tenants of a backup, if it has any.
func (b *backupJSON) tenantFields() []term.Field {
	fields := ownerFields(b.Owner)
	add := func(name, format string, args ...any) {
		fields = append(fields, term.Field{name, fmt.Sprintf(format, args...)})
	}
	if t := b.Tenants; t.Count > 0 {
		text := fmt.Sprintf("%d, with %d keys and %d leases", t.Count, t.Keys, t.Leases)
		if n := len(b.Coverage.Except); n > 0 && !b.Coverage.At.IsZero() {
			text += fmt.Sprintf("; not as of %s: %d", formatTime(b.Coverage.At), n)
		}
		add("tenants", "%s", text)
	}
	if n := b.Tenants.Omitted; n > 0 {
		add("omitted", "%d of the tenants, which were deleted or lost, could not be read, or had "+
			"yet to copy their source", n)
	}
	for _, s := range b.Sections {
		add("tenant", "%q at revision %d, with %d keys and %d leases", s.Name, int64(s.Revision),
			s.Keys, s.Leases)
	}
	for _, name := range b.Omitted {
		add("tenant", "%q is omitted", name)
	}
	return fields
}

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.999Z") }

// PrintCoverage says as of when the tenants of a backup from an archive are.
func PrintCoverage(out io.Writer, made *backup.Replayed) {
	c := &made.Coverage
	if c.Damage != "" {
		fmt.Fprintln(out, "miruvor: a partial journal is left out:", c.Damage)
	}
	var states []string
	names := map[string][]string{}
	for _, t := range c.Except {
		state := describeAsOf(t, c.At)
		if names[state] == nil {
			states = append(states, state)
		}
		names[state] = append(names[state], fmt.Sprintf("%q", t.Name))
	}
	all := made.Tenants.Count + made.Tenants.Omitted
	if made.Owner != nil {
		all = 1
	}
	if exact := all - len(c.Except); exact > 0 {
		fmt.Fprintf(out, "miruvor: tenants as of %s, exactly: %d of %d\n", formatTime(c.At), exact,
			all)
	}
	for _, state := range states {
		fmt.Fprintf(out, "miruvor: tenants %s: %s\n", state, strings.Join(names[state], ", "))
	}
	if !c.UsersAt.IsZero() {
		fmt.Fprintf(out, "miruvor: users, settings and the list of tenants may lack the changes "+
			"after %s. A tenant that was made since may be missing, and a prefix that it claimed "+
			"is then empty\n", formatTime(c.UsersAt))
	}
}

// samplingLag is what a tenant may lack only because the times of revisions are sampled.
const samplingLag = 300 * time.Millisecond

func describeAsOf(t backup.TenantAsOf, wanted time.Time) string {
	lag := wanted.Sub(t.At).Round(time.Millisecond)
	switch {
	case t.Lost:
		return "that are lost, since these files lack their keys"
	case t.FromBackup:
		return "as of the backup that began at " + formatTime(t.At)
	case lag < 0:
		return fmt.Sprintf("as of %s, which is %v later", formatTime(t.At), -lag)
	case lag <= samplingLag:
		return fmt.Sprintf("that may lack the writes of the last %v", samplingLag)
	}
	return fmt.Sprintf("as of %s, which is %v earlier", formatTime(t.At), lag)
}
