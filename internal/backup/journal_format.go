package backup

import (
	"bufio"
	"crypto/sha256"
	"encoding/json"
	"io"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// Span begins a section of a journal: the changes of one tenant in (After, Revision], and leases.
// Spans are in the order of their shards, and then of their times.
type Span struct {
	Name     string      `json:"name"`
	Shard    kv.ShardID  `json:"shard"`
	After    kv.Revision `json:"after"`
	Revision kv.Revision `json:"revision"`
	// HasBase means that all keys as of After precede the changes. Otherwise the span continues
	// the one before, or the backup.
	HasBase bool `json:"has_base,omitempty"`
	// Time is when the tenant had no revision above Revision.
	Time time.Time `json:"time"`
	// Times is an encoded timeline.Line, from the end of the span before.
	Times []byte `json:"times"`
	// Granted and Ended are the leases that have come and gone since the span before.
	Granted []kv.LeaseID `json:"granted,omitempty"`
	Ended   []kv.LeaseID `json:"ended,omitempty"`
}

// JournalSummary describes a journal.
type JournalSummary struct {
	// Revision is that of the backup that it follows, and Time its end.
	Header
	// Began is when the node began to record.
	Began time.Time
}

// ReadJournal is Read for a journal. span returns the Change and Lease for each span.
func ReadJournal(
	name string, src io.Reader, span func(*Span) Sink,
) (sum JournalSummary, err error) {
	sum.Header, err = readJournal(name, src, span, func(c *catalogChange) {
		if c.From.IsZero() {
			sum.Began = c.To
		}
	})
	return sum, err
}

func readJournal(
	name string, src io.Reader, span func(*Span) Sink, change func(*catalogChange),
) (Header, error) {
	r := &reader{name: name, src: src, sum: sha256.New(), journal: &journalSink{span, change}}
	err := r.run()
	return r.summary.Header, err
}

type journalSink struct {
	span   func(*Span) Sink
	change func(*catalogChange)
}

// PeekJournal returns the header of a journal without consuming it, or false for other files.
func PeekJournal(src *bufio.Reader) (Header, bool) { return peek(src, versionJournal) }

// HasTenants reports whether src begins a backup with tenants, without consuming it.
func HasTenants(src *bufio.Reader) bool {
	_, has := peek(src, versionTenants)
	return has
}

func peek(src *bufio.Reader, version uint32) (Header, bool) {
	head, err := src.Peek(headerBytes)
	if err != nil {
		return Header{}, false
	}
	h, format, problem := decodeHeader(head)
	if problem != "" {
		return Header{}, false
	}
	return h, format == version
}

// readCatalog reads the only record of its block.
func (r *reader) readCatalog(d *decoder) {
	var c catalogChange
	if json.Unmarshal(d.buf, &c) != nil {
		d.fail("the change of users and tenants has a form that this version does not know")
		return
	}
	d.buf = nil
	r.journal.change(&c)
}

// beginSpan reads the only record of its block.
func (r *reader) beginSpan(d *decoder) {
	var s Span
	err := json.Unmarshal(d.buf, &s)
	if err == nil {
		_, err = timeline.Decode(s.Times)
	}
	if err != nil || s.Shard < max(r.in.Shard, kv.FirstTenant) || s.After < kv.FirstRevision ||
		s.After > s.Revision || s.Revision > kv.RevisionMax {
		d.fail("the span is malformed or out of order")
	}
	if r.endSection(d); d.problem != "" {
		return
	}
	d.buf = nil
	r.in = section{
		Tenant: Tenant{Shard: s.Shard, Revision: s.Revision, Section: r.in.Section + 1},
		to:     r.journal.span(&s), leased: map[kv.LeaseID]bool{}, after: s.After,
		hasBase: s.HasBase,
	}
	for _, id := range s.Granted {
		r.in.leased[id] = true
	}
}
