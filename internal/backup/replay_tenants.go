package backup

import (
	"cmp"
	"io"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// Coverage tells where the tenants of a replayed backup are not as of the wanted time. It is zero
// if there are no tenants.
type Coverage struct {
	// At is that time, or zero if it is unknown.
	At time.Time `json:"at,omitzero"`
	// UsersAt is set if the users, the list of tenants and their settings may lack the changes
	// from then until At.
	UsersAt time.Time `json:"users_at,omitzero"`
	// Except is in the order of the names.
	Except []TenantAsOf `json:"except,omitempty"`
	// Damage describes a partial journal that was left out.
	Damage string `json:"damage,omitempty"`
}

// TenantAsOf is a tenant that has the keys of another time than was wanted, or none.
type TenantAsOf struct {
	Name     string      `json:"name"`
	At       time.Time   `json:"at,omitzero"`
	Revision kv.Revision `json:"revision,omitempty"`
	// FromBackup means that no journal has it. At is then when its backup began.
	FromBackup bool `json:"from_backup,omitempty"`
	Lost       bool `json:"lost,omitempty"`
}

// pastTenants is the part of a Replay for the users, and all tenants but the default one.
type pastTenants struct {
	// base is their backup.
	base Header
	// lastID is the highest of its tenants.
	lastID     kv.TenantID
	hasJournal bool
	tenants    map[kv.ShardID]*replayed
	// catalog is the last one that is known up to the target. It was current at catalogAsOf.
	catalog     catalog
	catalogAsOf time.Time
	// later were first seen after the target, but may have tenants from before.
	later []laterCatalog
	// retired has the tenants that the catalog may lack, and that were removed after the target.
	retired placement.Retired
}

type laterCatalog struct {
	catalog
	// isNext means that any of its changes may precede the target.
	isNext bool
}

// startTenants lets a sink take the tenants of a backup.
func (p *Replay) startTenants(to *Sink) {
	to.Begin = func(h Header) error {
		p.base, p.catalog, p.catalogAsOf = h, newCatalog(&auth.Tables{}, nil), h.Time
		return nil
	}
	to.Users = func(t *auth.Tables) error {
		p.catalog = newCatalog(t, nil)
		for i := range t.Tenants {
			p.lastID = max(p.lastID, t.Tenants[i].Identity())
		}
		return nil
	}
	to.Tenant = func(section Tenant) Sink {
		t := p.newTenant(section)
		p.tenants[t.Shard], t.asOf = t, p.base.Time
		return p.sinkOf(t)
	}
}

// ContinueTenants reads a journal, after any that began before it. It returns the errors of Read.
func (p *Replay) ContinueTenants(name string, src io.Reader) error {
	var now catalog
	h, err := readJournal(name, src, p.takeSpan, func(c *catalogChange) {
		now = now.with(c.catalog)
		p.takeCatalog(c, now)
	})
	if p.hasJournal = true; err == nil &&
		(h.Cluster != p.base.Cluster || h.Revision != p.base.Revision) {
		return kv.Because(kv.ErrCorrupt, "%s does not continue the backup of its name", name)
	}
	return err
}

// takeCatalog takes a change of the journal, and its result.
func (p *Replay) takeCatalog(c *catalogChange, now catalog) {
	at := p.target.Time
	if !c.To.After(at) {
		p.catalog, p.catalogAsOf = now, c.To
		return
	}
	isFirst := len(p.later) == 0
	if isFirst && c.From.After(p.catalogAsOf) {
		p.catalogAsOf = earlier(c.From, at)
	}
	hasClaim := false
	for _, e := range c.Tenants {
		hasClaim = hasClaim || e != nil && p.lacksClaim(e)
	}
	if isFirst || hasClaim {
		p.later = append(p.later, laterCatalog{now, isFirst && c.From.Before(at)})
	}
}

// lacksClaim reports whether the catalog lacks a tenant whose keys the default one may have
// deleted by the target. Its prefix would seem empty.
func (p *Replay) lacksClaim(e *catalogEntry) bool {
	old := p.catalog.Tenants[e.Name]
	return e.Claimed != 0 && e.Claimed < p.target.Revision &&
		(old == nil || old.Identity() != e.Identity())
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

// takeSpan moves a tenant towards the target, and returns the sink for what that needs of a span.
func (p *Replay) takeSpan(s *Span) Sink {
	t := p.tenants[s.Shard]
	if t == nil {
		t = p.newTenant(Tenant{Name: s.Name, Shard: s.Shard})
		p.tenants[s.Shard] = t
	}
	at, after := p.target.Time, t.Revision
	times, _ := timeline.Decode(s.Times) // the reader has checked them
	m, _ := times.At(at)                 // zero if the span is later
	wanted := min(cmp.Or(p.target.TenantRevision, m.Revision), s.Revision)
	switch {
	case s.HasBase && (wanted >= s.After || t.Revision == 0): // later keys are better than none
		t.Revision, t.superseded, after = max(wanted, s.After), p.count, 0
	case t.Revision >= s.After:
		t.Revision = max(t.Revision, wanted)
	}
	switch {
	case t.Revision == 0 || t.Revision < wanted: // a gap
	case t.Revision <= m.RevisionMax:
		precision := time.Duration(m.PrecisionSeconds * float64(time.Second))
		t.asOf = earlier(at.Add(-precision), s.Time)
	case !t.hasSpans || after == 0: // the keys are later than the target
		_, written := times.When(t.Revision)
		t.asOf = cmp.Or(written, t.asOf)
	}
	isPast := !s.Time.After(at)
	if isPast {
		t.takeLeases(s)
	}
	t.hasSpans, t.existed = true, t.existed || wanted != 0
	if !isPast && t.Revision == after {
		return Sink{}
	}
	return Sink{
		Change: func(e *kv.Event) error {
			if e.KV.ModRevision <= after || e.KV.ModRevision > t.Revision {
				return nil
			}
			return p.add(t, e)
		},
		Lease: func(l *kv.Lease) error {
			// One that has ended meanwhile is recorded with the shortest time to live.
			if l.Granted > kv.LeaseTTLMin || t.leases[l.ID].ID == 0 {
				t.leases[l.ID] = *l
			}
			return nil
		},
	}
}

// takeLeases notes which leases exist at the end of a span. The first one lists all.
func (t *replayed) takeLeases(s *Span) {
	if !t.hasSpans {
		clear(t.live)
	}
	for _, id := range s.Ended {
		delete(t.live, id)
	}
	for _, id := range s.Granted {
		t.live[id] = true
	}
}

// adoptLater adds the tenants that existed at the target, although they were only seen later.
func (p *Replay) adoptLater() {
	for _, later := range p.later {
		if later.isNext && len(p.catalog.Tenants) == 0 {
			p.catalog = later.beforeTenants()
		}
		for _, e := range byName(later.Tenants) {
			if p.lacksClaim(&e) || later.isNext && p.mayHaveServed(&e) {
				p.catalog.adopt(&e, later.catalog)
			} else if later.isNext && p.mayHaveTakenName(&e) {
				delete(p.tenants, p.catalog.Tenants[e.Name].Shard)
			}
		}
	}
}

// adoptRetired adds the tenants that had claimed a prefix by the target, but that no file lists.
// They are lost. Without them, their prefixes would seem empty.
func (p *Replay) adoptRetired() error {
	if p.retired.FloorOfAll() != 0 {
		return kv.Invalid("no journal has that time, and too many tenants were deleted after it "+
			"to tell which prefixes they had; choose revision %d, or one above %d",
			int64(p.start.Revision), int64(min(p.retired.FloorOfAll(), p.history.Revision-1)))
	}
	for _, r := range p.retired {
		e := &catalogEntry{Tenant: auth.Tenant{
			Name: r.Name, Shard: kv.ShardID(r.ID), Prefix: r.Prefix, Claimed: r.Claimed,
		}}
		hasPrefix := func(o catalogEntry) bool { return o.Identity() >= r.ID && o.overlaps(e) }
		if !p.lacksClaim(e) || p.tenants[e.Shard] != nil ||
			slices.ContainsFunc(byName(p.catalog.Tenants), hasPrefix) {
			continue
		}
		if next := p.catalog.Tenants[e.Name]; next != nil && next.Identity() > r.ID {
			e.Name = placement.RecoveredName(e.Shard)
		}
		p.catalog.adopt(e, p.catalog)
	}
	return nil
}

// mayHaveServed reports whether a shard that the catalog lacks counts as serving at the target.
func (p *Replay) mayHaveServed(e *catalogEntry) bool {
	old, t := p.catalog.Tenants[e.Name], p.tenants[e.Shard]
	switch {
	case old != nil && old.Shard == e.Shard:
		return false
	case old != nil && old.Identity() != e.Identity():
		return t != nil && t.existed
	case old != nil || e.Claimed != 0: // in doubt, the keys are still where they were
		return t != nil && t.Revision != 0 && !t.asOf.After(p.target.Time)
	}
	return t == nil || t.existed
}

// mayHaveTakenName reports whether a tenant has the name of another in the catalog, since an
// unknown time: the journal lacks its first shard. Then the keys of neither are safe to restore.
func (p *Replay) mayHaveTakenName(e *catalogEntry) bool {
	old := p.catalog.Tenants[e.Name]
	return old != nil && old.Identity() != e.Identity() &&
		p.tenants[kv.ShardID(e.Identity())] == nil
}

// claimNewPrefixes makes a restored cluster delete what the default tenant has under the prefixes
// of new tenants. Its keys may be older than the catalog, and those of an earlier user.
func (p *Replay) claimNewPrefixes() {
	for _, e := range byName(p.catalog.Tenants) {
		if len(e.Prefix) > 0 && e.Claimed == 0 && e.Identity() > p.lastID {
			e.Claimed, p.catalog.Tenants[e.Name] = placement.ClaimedUnknown, &e
		}
	}
}

// listTenants returns the wanted tenants whose keys are known, by shard.
func (p *Replay) listTenants() (list []*replayed, c Coverage) {
	if len(p.catalog.Tenants) == 0 && !p.hasJournal {
		return nil, c
	}
	if c.At = p.target.Time.UTC(); !p.catalogAsOf.Equal(c.At) {
		c.UsersAt = p.catalogAsOf.UTC()
	}
	for _, e := range byName(p.catalog.Tenants) {
		switch t := p.tenants[e.Shard]; {
		case p.target.Tenant != "" && e.Name != p.target.Tenant:
		case t == nil || t.Revision == 0:
			c.Except = append(c.Except, TenantAsOf{Name: e.Name, Lost: true})
		default:
			t.QuotaBytes = cmp.Or(e.QuotaBytes, t.QuotaBytes, kv.TenantQuotaDefault)
			if list = append(list, t); !t.asOf.Equal(c.At) || !t.hasSpans {
				c.Except = append(c.Except, TenantAsOf{
					Name: e.Name, At: t.asOf.UTC(), Revision: t.Revision, FromBackup: !t.hasSpans,
				})
			}
		}
	}
	slices.SortFunc(list, func(a, b *replayed) int { return cmp.Compare(a.Shard, b.Shard) })
	return list, c
}
