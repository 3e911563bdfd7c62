package lifecycle

import (
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// EtcdData describes a member's database, with its whole log applied. The log has checksums, but
// the database has none: only a comparison finds a changed value.
type EtcdData struct {
	// Reading is true until the member has read its data. Unreadable says why that has failed. With
	// either, the other fields are zero.
	Reading    bool   `json:"reading,omitempty"`
	Unreadable string `json:"unreadable,omitempty"`

	Revision kv.Revision `json:"revision"`
	// Compacted counts a compaction that has only begun.
	Compacted kv.Revision `json:"compacted"`
	// CommittedIndex and CommittedRevision are known to be committed.
	CommittedIndex    uint64      `json:"committed_index"`
	CommittedRevision kv.Revision `json:"committed_revision"`

	// Keys has the hashes that were asked for.
	Keys   []EtcdKeys `json:"keys,omitempty"`
	Leases EtcdTable  `json:"leases"`
	// Users includes the roles, but not the passwords.
	Users     EtcdTable  `json:"users"`
	Passwords EtcdTable  `json:"passwords"`
	Alarms    []kv.Alarm `json:"alarms,omitempty"`
}

// EtcdSpan stands for the keys at revision From, and all their changes up to revision To. A
// compaction at or below From does not change these.
type EtcdSpan struct {
	From kv.Revision `json:"from"`
	To   kv.Revision `json:"to"`
}

// EtcdKeys is the hash of a span.
type EtcdKeys struct {
	EtcdSpan
	Hash uint64 `json:"hash"`
}

// EtcdTable is the hash of data that has no history. No entry after index Since has changed it.
type EtcdTable struct {
	Hash  uint64 `json:"hash"`
	Since uint64 `json:"since"`
}

func (d *EtcdData) isRead() bool { return d != nil && !d.Reading && d.Unreadable == "" }

func (d *EtcdData) hash(span EtcdSpan) (_ uint64, found bool) {
	i := slices.IndexFunc(d.Keys, func(k EtcdKeys) bool { return k.EtcdSpan == span })
	if i < 0 {
		return 0, false
	}
	return d.Keys[i].Hash, true
}

// overlap is what two members have in common, unless one of them is damaged.
type overlap struct {
	// keys is zero if no revision can be compared.
	keys EtcdSpan
	// Their logs are equal up to index. It is 0 if that says nothing about their data.
	index uint64
}

func overlapOf(older, newer *EtcdState) (o overlap) {
	if older.Self.isNewer(newer.Self) {
		older, newer = newer, older
	}
	a, b := older.Data, newer.Data
	if !a.isRead() || !b.isRead() {
		return o
	}
	var last kv.Revision
	switch p, q := older.Self.Position, newer.Self.Position; {
	case p.RestoredAt != 0: // each may have a snapshot of its own
		if a.Revision == b.Revision {
			last = a.Revision
		}
	case p == q:
		o.index, last = p.Index, max(a.Revision, b.Revision)
	case p.Term == q.Term: // Raft's log matching
		o.index, last = p.Index, a.Revision
	default:
		o.index, last = a.CommittedIndex, a.CommittedRevision
	}
	if first := max(a.Compacted, b.Compacted); first <= last {
		o.keys = EtcdSpan{first, last}
	}
	return o
}

func (o overlap) hasKeys() bool { return o.keys != EtcdSpan{} }

func (o overlap) tablesDiffer(a, b EtcdTable) bool {
	return o.index > 0 && max(a.Since, b.Since) <= o.index && a.Hash != b.Hash
}

// difference names what shows that one of two members is damaged, or is "". Both must have the hash
// of their overlap.
func difference(a, b *EtcdState) string {
	o := overlapOf(a, b)
	if a == b || o == (overlap{}) {
		return ""
	}
	ofA, _ := a.Data.hash(o.keys)
	switch ofB, _ := b.Data.hash(o.keys); {
	case ofA != ofB:
		return "keys"
	case o.tablesDiffer(a.Data.Leases, b.Data.Leases):
		return "leases"
	case o.tablesDiffer(a.Data.Users, b.Data.Users):
		return "users"
	}
	return ""
}
