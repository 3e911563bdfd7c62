package lifecycle

import "github.com/miruvor/miruvor/internal/kv"

// EtcdData describes a member's database, with a whole log applied. The log has checksums, but the
// database has none: only a comparison finds a changed value.
type EtcdData struct {
	// Reading is true while the member reads its data. Unreadable says why that has failed. With
	// either, the other fields are zero.
	Reading    bool   `json:"reading,omitempty"`
	Unreadable string `json:"unreadable,omitempty"`

	// At is the end of that log: the member's own, or the one that it has caught up with. Missed is
	// the end of a log that no longer has the entries for that.
	At     EtcdPosition `json:"at"`
	Missed EtcdPosition `json:"missed,omitzero"`

	// Keys is the hash of the keys at revision Compacted, and of all changes since.
	Keys      uint64      `json:"keys"`
	Compacted kv.Revision `json:"compacted"`
	Leases    EtcdLeases  `json:"leases"`
	// The hash Users includes the roles, but not the passwords.
	Users uint64 `json:"users"`
	// Passwords groups the users by a hash of their names, which bounds its size.
	Passwords map[uint8]EtcdPasswords `json:"passwords,omitempty"`
	Alarms    []kv.Alarm              `json:"alarms,omitempty"`
}

// EtcdLeases has hashes of the leases. Each member of etcd raises a time to live to a minimum that
// follows from its own election timeout.
type EtcdLeases struct {
	// TTLMin is that minimum, in seconds.
	TTLMin int64 `json:"ttl_min"`
	// Exact is the hash with TTLMin, and Rough with the highest minimum that etcd allows.
	Exact uint64 `json:"exact"`
	Rough uint64 `json:"rough"`
}

func (l EtcdLeases) differ(other EtcdLeases) bool {
	return l.Rough != other.Rough || l.TTLMin == other.TTLMin && l.Exact != other.Exact
}

func (d *EtcdData) isRead() bool { return d != nil && !d.Reading && d.Unreadable == "" }

func (d *EtcdData) isReading() bool { return d != nil && d.Reading }

func (s *EtcdState) isRestored() bool { return s.Self.Position.RestoredAt != 0 }

// mustCatchUp reports whether a member has yet to apply the log of the newest.
func (s *EtcdState) mustCatchUp(newest *EtcdState) bool {
	end := newest.Self.Position
	return s.Data.isRead() && newest.Data != nil && !s.isRestored() &&
		s.Data.At != end && s.Data.Missed != end
}

// areComparable reports whether two members have the same data, unless one of them is damaged.
// Restored members may each have a snapshot of their own.
func areComparable(a, b *EtcdState) bool {
	return a.Data.isRead() && b.Data.isRead() && a.Data.At.compare(b.Data.At) == 0 &&
		(!a.isRestored() || a.Data.Compacted == b.Data.Compacted)
}

// difference names what shows that one of two members is damaged, or is "".
func difference(a, b *EtcdState) string {
	switch {
	case !areComparable(a, b):
	case a.Data.Keys != b.Data.Keys:
		return "keys"
	case a.isRestored(): // leases and users change without a new revision
	case a.Data.Leases.differ(b.Data.Leases):
		return "leases"
	case a.Data.Users != b.Data.Users:
		return "users"
	}
	return ""
}

func (s *EtcdState) agreesWith(other *EtcdState) bool {
	return areComparable(s, other) && difference(s, other) == ""
}
