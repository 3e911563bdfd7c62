package backup

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// Target is the state that a Replay makes.
type Target struct {
	// Revision is that of the default tenant.
	Revision kv.Revision
	// Time is for the other tenants, whose revisions are their own. It is zero if it is unknown.
	Time time.Time
	// Tenant, unless empty, asks for the backup of this tenant alone.
	Tenant string
	// TenantRevision, unless 0, is that tenant's revision. Time then only chooses its settings.
	TenantRevision kv.Revision
}

// Parts are the parts of a backup that a Replay takes.
type Parts int

// The users go with the tenants.
const (
	DefaultPart Parts = 1 << iota
	TenantParts
)

// Replay makes a backup as of any point between two backups. Give it the first of them with Start.
// Then give it the journal and the history that follow, in this order, as far as they exist and
// are needed, and call Write. Close ends it.
//
// The keys and changes wait in a temporary file, as large as all files together. The same files
// and target always make the same bytes.
type Replay struct {
	target Target
	// versions holds each key and change. Keys begin with their tenant's shard, and values with a
	// sequence number.
	versions    *filesort.Sorter
	count       uint64
	key, record []byte
	// start is the default tenant's backup, and history what follows it, or zero.
	start, history Header
	main           *replayed
	pastTenants
}

// replayed is a tenant in a Replay.
type replayed struct {
	// Revision is 0 while its keys are unknown.
	Tenant
	// superseded is the last sequence number of versions that don't count.
	superseded uint64
	// leases has all that are known, and live those to restore even without keys.
	leases map[kv.LeaseID]kv.Lease
	live   map[kv.LeaseID]bool
	// asOf is the time closest to the target at which it is known to have had these keys.
	asOf time.Time
	// hasSpans means that the journal has it, and existed that it had a revision at the target.
	hasSpans, existed bool
}

// NewReplay returns a replay whose temporary file is in dir.
func NewReplay(dir string, target Target) *Replay {
	p := &Replay{target: target, versions: filesort.New(dir)}
	p.main, p.tenants = p.newTenant(Tenant{Revision: target.Revision}), map[kv.ShardID]*replayed{}
	return p
}

func (p *Replay) newTenant(t Tenant) *replayed {
	return &replayed{
		Tenant: t, superseded: p.count, leases: map[kv.LeaseID]kv.Lease{},
		live: map[kv.LeaseID]bool{},
	}
}

// Close removes the temporary file.
func (p *Replay) Close() { p.versions.Close() }

// Start reads parts of a backup. Each part is read once. It returns the errors of Read.
func (p *Replay) Start(name string, src io.Reader, parts Parts) error {
	var to Sink
	if parts&DefaultPart != 0 {
		to = p.sinkOf(p.main)
	}
	if parts&TenantParts != 0 {
		p.startTenants(&to)
	}
	sum, err := Read(name, src, to)
	if parts&DefaultPart != 0 {
		p.start = sum.Header
	}
	return err
}

// sinkOf returns the sink for a tenant's section of a backup.
func (p *Replay) sinkOf(t *replayed) Sink {
	return Sink{
		Key: func(k *kv.KeyValue) error { return p.add(t, &kv.Event{KV: *k}) },
		Lease: func(l *kv.Lease) error {
			t.leases[l.ID], t.live[l.ID] = *l, true
			return nil
		},
		Void: func() { delete(p.tenants, t.Shard) },
	}
}

// Continue reads the history. It returns the errors of Read.
func (p *Replay) Continue(name string, src io.Reader) error {
	users := &auth.Tables{}
	sum, err := ReadHistory(name, src, Sink{
		Users: func(t *auth.Tables) error {
			users = t
			return nil
		},
		Change: func(e *kv.Event) error {
			if e.KV.ModRevision <= p.start.Revision {
				return nil
			}
			return p.add(p.main, e)
		},
		Lease: func(l *kv.Lease) error {
			if !p.main.live[l.ID] {
				p.main.leases[l.ID] = *l
			}
			return nil
		},
	})
	if p.history = sum.Header; !p.hasJournal || p.catalogAsOf.Before(p.target.Time) {
		p.later = append(p.later, laterCatalog{newCatalog(users, nil), !p.hasJournal})
		p.retired = users.Retired.From(p.target.Revision)
	}
	return err
}

// sequenceBytes is the size of a version's sequence number.
const sequenceBytes = 8

func (p *Replay) add(t *replayed, e *kv.Event) error {
	if p.target.Tenant != "" && t.Name != p.target.Tenant {
		return nil
	}
	p.count++
	p.key = append(binary.BigEndian.AppendUint32(p.key[:0], uint32(t.Shard)), e.KV.Key...)
	p.record = appendChange(binary.BigEndian.AppendUint64(p.record[:0], p.count), e)
	return p.versions.Add(p.key, p.record)
}

// Replayed describes the backup that a Replay has made.
type Replayed struct {
	Summary
	Coverage Coverage
}

// Write writes the backup to w. The default tenant has the leases of the first backup and those
// that its keys need. Without tenants, the users and roles are from the end of the history.
//
// It returns kv.ErrInvalid if the revision is not between the two backups or a wanted tenant is
// unknown, and kv.ErrCorrupt if the whole history does not lead from the first backup to the keys
// of the second. After an error, the data in w is not a valid backup.
func (p *Replay) Write(w io.Writer) (r Replayed, err error) {
	m := merger{sum: &r.Summary}
	r.Header = p.base
	r.Revision = p.target.Revision
	if p.hasJournal {
		r.Time = milliTime(p.target.Time.UnixMilli())
	}
	p.adoptLater()
	if err := p.adoptRetired(); err != nil {
		return Replayed{}, err
	}
	p.claimNewPrefixes()
	if m.rest, r.Coverage = p.listTenants(); p.target.Tenant == "" {
		err = p.beginCluster(w, &m)
	} else {
		err = p.beginTenant(w, &m)
	}
	if err == nil {
		err = m.merge(p.versions)
	}
	if err != nil {
		return Replayed{}, err
	}
	h := p.history
	if h.After != 0 && (h.Cluster != p.start.Cluster || m.lastCRC != h.NextKeysCRC) {
		return Replayed{}, kv.Because(kv.ErrCorrupt, "the history does not continue this backup: "+
			"it is of another cluster, or of one that began anew")
	}
	err = m.out.finish(m.sum)
	return r, err
}

func (p *Replay) beginCluster(w io.Writer, m *merger) (err error) {
	at, end := p.target.Revision, cmp.Or(p.history.Revision, p.start.Revision)
	if at < p.start.Revision || at > end {
		return kv.Invalid("revision %d is not between the backup at %d and the end of its "+
			"history at %d", int64(at), int64(p.start.Revision), int64(end))
	}
	users := p.catalog.tables()
	if users != nil {
		m.sum.noteUsers(users)
	}
	m.rest = slices.Insert(m.rest, 0, p.main)
	m.out, err = newWriter(w, m.sum.Header, users)
	return err
}

func (p *Replay) beginTenant(w io.Writer, m *merger) (err error) {
	e := p.catalog.Tenants[p.target.Tenant]
	switch {
	case e == nil:
		return kv.Invalid("there was no tenant %q at %s", p.target.Tenant,
			p.catalogAsOf.UTC().Format(time.RFC3339))
	case len(m.rest) == 0:
		return kv.Invalid("the tenant %q was lost or could not be read at that time; choose "+
			"another", e.Name)
	}
	m.sum.Revision, m.sum.Time = m.rest[0].Revision, milliTime(m.rest[0].asOf.UnixMilli())
	m.sum.Owner = auth.SettingsOf(&e.Tenant, p.base.Cluster, m.rest[0].QuotaBytes)
	m.out, err = newTenantWriter(w, m.sum.Header, m.sum.Owner)
	return err
}

// merger consumes versions grouped by tenant and key, and writes each key as of its tenant's
// revision.
type merger struct {
	out *writer
	sum *Summary
	// rest has the tenants to write, by shard. The first one is being written.
	rest []*replayed
	key  []byte
	// then is the key's newest version up to the revision, and last its newest overall; either may
	// be empty. Later versions compare greater, because the sequence number comes first.
	then, last []byte
	// lastCRC is the Summary.KeysCRC of the default tenant's last versions.
	lastCRC uint32
}

func (m *merger) merge(versions *filesort.Sorter) error {
	err := versions.Each(m.take)
	for err == nil && len(m.rest) > 0 {
		err = m.nextTenant()
	}
	return err
}

func (m *merger) take(key, version []byte) error {
	shard := kv.ShardID(binary.BigEndian.Uint32(key))
	for len(m.rest) > 0 && m.rest[0].Shard < shard {
		if err := m.nextTenant(); err != nil {
			return err
		}
	}
	if len(m.rest) == 0 || m.rest[0].Shard != shard ||
		binary.BigEndian.Uint64(version) <= m.rest[0].superseded {
		return nil
	}
	if !bytes.Equal(key, m.key) {
		if err := m.endKey(); err != nil {
			return err
		}
		m.key = append(m.key[:0], key...)
	}
	if bytes.Compare(version, m.last) > 0 {
		m.last = append(m.last[:0], version...)
	}
	isDue := changeOf(version).KV.ModRevision <= m.rest[0].Revision
	if isDue && bytes.Compare(version, m.then) > 0 {
		m.then = append(m.then[:0], version...)
	}
	return nil
}

func (m *merger) endKey() error {
	t, then, last := m.rest[0], changeOf(m.then), changeOf(m.last)
	m.then, m.last = m.then[:0], m.last[:0]
	if !last.Deleted && t.Shard == kv.DefaultTenant {
		m.lastCRC = crc32.Update(m.lastCRC, castagnoli, appendKey(nil, &last.KV))
	}
	if then.Deleted {
		return nil
	}
	if then.KV.Lease != 0 {
		t.live[then.KV.Lease] = true
	}
	return m.out.key(&then.KV)
}

// nextTenant ends the current tenant, and begins the section of the next.
func (m *merger) nextTenant() error {
	if err := m.endKey(); err != nil {
		return err
	}
	t := m.rest[0]
	for _, id := range slices.SortedFunc(maps.Keys(t.live), kv.LeaseID.CompareStored) {
		if err := m.out.lease(new(t.leases[id])); err != nil {
			return err
		}
	}
	if in := m.out.in; in != &m.out.main {
		m.sum.Tenants.add(in.keys, in.leases)
	}
	if m.rest = m.rest[1:]; len(m.rest) == 0 {
		return nil
	}
	return m.out.single(kindTenant, appendTenant(nil, &m.rest[0].Tenant))
}

// changeOf decodes a version. An empty one is a key that does not exist.
func changeOf(version []byte) kv.Event {
	if len(version) == 0 {
		return kv.Event{Deleted: true}
	}
	return decodeChange(&decoder{buf: version[sequenceBytes:]})
}
