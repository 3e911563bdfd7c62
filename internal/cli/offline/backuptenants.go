package offline

import (
	"fmt"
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
		add("tenants", "%d, with %d keys and %d leases, as of the backup that began at %s",
			t.Count, t.Keys, t.Leases, b.Time.Format(time.RFC3339))
	}
	if n := b.Tenants.Omitted; n > 0 {
		add("omitted", "%d of the tenants, which were deleted or lost, could not be read, or had "+
			"yet to copy their source", n)
	}
	for _, s := range b.Sections {
		add("tenant", "%q at revision %d, with %d keys and %d leases", s.Name, int64(s.Revision),
			s.Keys, s.Leases)
	}
	return fields
}
