package backup

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"os"
	"slices"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/filesort"
)

// Replay makes a backup as of any revision between two backups. Give it the first of them
// with Start and the history that follows with Continue, then call Write. Close ends it.
//
// The keys and changes wait in a temporary file, as large as both files together. The same
// files and revision always make the same bytes.
type Replay struct {
	// versions holds each key and change, prefixed with a sequence number.
	versions *filesort.Sorter
	count    uint64
	record   []byte
	// start and history are the two files.
	start, history Summary
	// users are those to restore, and lastUsers those at the end of the history.
	users, lastUsers *auth.Tables
	leases           map[kv.LeaseID]kv.Lease
	// first has the leases of the first backup.
	first map[kv.LeaseID]bool
	// tenants is a temporary file in dir with the tenants' sections of the first backup, or nil.
	tenants *os.File
	dir     string
}

// NewReplay returns a replay whose temporary file is in dir.
func NewReplay(dir string) *Replay {
	return &Replay{
		versions: filesort.New(dir), leases: map[kv.LeaseID]kv.Lease{},
		first: map[kv.LeaseID]bool{}, dir: dir,
	}
}

// Close removes the temporary files.
func (p *Replay) Close() {
	p.versions.Close()
	if p.tenants != nil {
		filesort.Discard(p.tenants)
	}
}

// Start reads the backup before the history. It returns the errors of Read.
func (p *Replay) Start(name string, src io.Reader) error {
	r := &reader{name: name, src: src, sum: sha256.New(), tenantBlock: p.keepTenantBlock}
	r.sink = Sink{
		Key: func(k *kv.KeyValue) error { return p.add(&kv.Event{KV: *k}) },
		Lease: func(l *kv.Lease) error {
			p.leases[l.ID], p.first[l.ID] = *l, true
			return nil
		},
	}
	err := r.run()
	if p.start = r.summary; p.tenants != nil {
		p.users = r.tables
	}
	return err
}

func (p *Replay) keepTenantBlock(head, body []byte) (err error) {
	if p.tenants == nil {
		if p.tenants, err = filesort.Temporary(p.dir); err != nil {
			return err
		}
	}
	_, err = p.tenants.Write(slices.Concat(head, body))
	return err
}

func (p *Replay) writeTenants(out *writer, sum *Summary) error {
	if err := out.flush(); err != nil || p.tenants == nil {
		return err
	}
	omitted := sum.Tenants.Omitted - p.start.Tenants.Count
	sum.Tenants = p.start.Tenants
	sum.Tenants.Omitted = omitted
	_, err := io.Copy(out, io.NewSectionReader(p.tenants, 0, math.MaxInt64))
	return err
}

// Continue reads the history. It returns the errors of Read.
func (p *Replay) Continue(name string, src io.Reader) (err error) {
	p.history, err = ReadHistory(name, src, Sink{
		Users: func(t *auth.Tables) error {
			p.users, p.lastUsers = cmp.Or(p.users, t), t
			return nil
		},
		Change: func(e *kv.Event) error {
			if e.KV.ModRevision <= p.start.Revision {
				return nil
			}
			return p.add(e)
		},
		Lease: func(l *kv.Lease) error {
			if !p.first[l.ID] {
				p.leases[l.ID] = *l
			}
			return nil
		},
	})
	return err
}

// sequenceBytes is the size of a version's sequence number.
const sequenceBytes = 8

func (p *Replay) add(e *kv.Event) error {
	p.count++
	p.record = appendChange(binary.BigEndian.AppendUint64(p.record[:0], p.count), e)
	return p.versions.Add(e.KV.Key, p.record)
}

// Write writes the backup as of a revision to w. It has the leases of the first backup and
// those that its keys need, and the users and roles from the end of the history. A history lacks
// the changes of tenants: if the first backup has any, they and the users are taken from there.
//
// It returns kv.ErrInvalid if the revision is not between the two backups, and kv.ErrCorrupt
// if the whole history does not lead from the first one to the keys of the second. After an
// error, the data in w is not a valid backup.
func (p *Replay) Write(w io.Writer, at kv.Revision) (Summary, error) {
	if at < p.start.Revision || at > p.history.Revision {
		return Summary{}, kv.Invalid("revision %d is not between the backup at %d and the end "+
			"of its history at %d", int64(at), int64(p.start.Revision), int64(p.history.Revision))
	}
	sum := Summary{Header: Header{Cluster: p.start.Cluster, Revision: at, Time: p.start.Time}}
	users := p.users
	if p.lastUsers != nil {
		users = users.WithClaimsBefore(at, p.newClaims())
	}
	if users != nil {
		sum.noteUsers(users)
	}
	out, err := newWriter(w, sum.Header, users)
	if err != nil {
		return Summary{}, err
	}
	m := merger{out: out, at: at, leased: maps.Clone(p.first)}
	if err := p.versions.Each(m.take); err != nil {
		return Summary{}, err
	}
	if err := m.endKey(); err != nil {
		return Summary{}, err
	}
	if p.history.Cluster != p.start.Cluster || m.lastCRC != p.history.NextKeysCRC {
		return Summary{}, kv.Because(kv.ErrCorrupt, "the history does not continue this backup: "+
			"it is of another cluster, or of one that began anew")
	}
	for _, id := range slices.SortedFunc(maps.Keys(m.leased), kv.LeaseID.CompareStored) {
		l := p.leases[id]
		if err := out.lease(&l); err != nil {
			return Summary{}, err
		}
	}
	if err := p.writeTenants(out, &sum); err != nil {
		return Summary{}, err
	}
	if err := out.finish(&sum); err != nil {
		return Summary{}, err
	}
	return sum, nil
}

// newClaims returns the tenants that have taken keys from the default one during the history.
func (p *Replay) newClaims() []auth.Tenant {
	return slices.DeleteFunc(slices.Clone(p.lastUsers.Tenants), func(t auth.Tenant) bool {
		_, err := p.users.Tenant(t.Name)
		return t.Claimed < p.start.Revision || err == nil && p.tenants != nil
	})
}

// merger consumes versions grouped by key, and writes each key's version as of revision at.
type merger struct {
	out *writer
	at  kv.Revision
	key []byte
	// then is the key's newest version up to at, and last its newest overall; either may
	// be empty. Later versions compare greater, because the sequence number comes first.
	then, last []byte
	// lastCRC is the Summary.KeysCRC of the last versions.
	lastCRC uint32
	leased  map[kv.LeaseID]bool
}

func (m *merger) take(key, version []byte) error {
	if !bytes.Equal(key, m.key) {
		if err := m.endKey(); err != nil {
			return err
		}
		m.key, m.then, m.last = append(m.key[:0], key...), m.then[:0], m.last[:0]
	}
	if bytes.Compare(version, m.last) > 0 {
		m.last = append(m.last[:0], version...)
	}
	if changeOf(version).KV.ModRevision <= m.at && bytes.Compare(version, m.then) > 0 {
		m.then = append(m.then[:0], version...)
	}
	return nil
}

func (m *merger) endKey() error {
	if last := changeOf(m.last); !last.Deleted {
		m.lastCRC = crc32.Update(m.lastCRC, castagnoli, appendKey(nil, &last.KV))
	}
	then := changeOf(m.then)
	if then.Deleted {
		return nil
	}
	if then.KV.Lease != 0 {
		m.leased[then.KV.Lease] = true
	}
	return m.out.key(&then.KV)
}

// changeOf decodes a version. An empty one is a key that does not exist.
func changeOf(version []byte) kv.Event {
	if len(version) == 0 {
		return kv.Event{Deleted: true}
	}
	return decodeChange(&decoder{buf: version[sequenceBytes:]})
}
