package kv

import (
	"cmp"
	"context"
	"strconv"
	"time"
)

// AlarmKind is the kind of an alarm. The numbers are etcd's.
type AlarmKind uint8

const (
	// AlarmNoSpace: a node is over its quota, so its shards refuse puts and lease grants until
	// the alarm is cleared (ErrNoSpace). It is also listed for a full disk, for as long as that
	// leaves a shard without a majority that has room.
	AlarmNoSpace AlarmKind = 1
	// AlarmCorrupt: a node's data is damaged.
	AlarmCorrupt AlarmKind = 2
)

func (k AlarmKind) String() string {
	switch k {
	case AlarmNoSpace:
		return "no_space"
	case AlarmCorrupt:
		return "corrupt"
	}
	return strconv.Itoa(int(k))
}

// MarshalText implements encoding.TextMarshaler with the name of the kind.
func (k AlarmKind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText is the inverse of MarshalText. It returns ErrInvalid for an unknown kind.
func (k *AlarmKind) UnmarshalText(text []byte) error {
	for _, known := range [...]AlarmKind{AlarmNoSpace, AlarmCorrupt} {
		if string(text) == known.String() {
			*k = known
			return nil
		}
	}
	return Invalid("alarm: kind %q is not one of %v, %v", text, AlarmNoSpace, AlarmCorrupt)
}

// Alarm is a problem of a node that needs an administrator. It stays until it is
// cleared.
type Alarm struct {
	Node NodeID    `json:"node"`
	Kind AlarmKind `json:"kind"`
}

// FenceMagic is the highest 16 bits of the node in a fence.
const FenceMagic = 0xfe4c

// IsFence reports whether a promotion has raised the alarm, to stop the writes of its source.
func (a Alarm) IsFence() bool { return a.Kind == AlarmCorrupt && a.Node>>48 == FenceMagic }

// Compare orders alarms by node, then by kind.
func (a Alarm) Compare(b Alarm) int {
	return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Kind, b.Kind))
}

// Check returns ErrInvalid if the alarm has no node or an unknown kind.
func (a Alarm) Check() error {
	switch {
	case a.Node == 0:
		return Invalid("alarm: no node is named")
	case a.Kind != AlarmNoSpace && a.Kind != AlarmCorrupt:
		return Invalid("alarm: kind %d is not one of %d (no space), %d (corrupt)", a.Kind,
			AlarmNoSpace, AlarmCorrupt)
	}
	return nil
}

// Standing is a node's view of itself and of the system shard.
type Standing struct {
	Cluster ClusterID
	Node    NodeID
	// Leader leads the system shard, 0 if none is known; Term is its term.
	Leader NodeID
	Term   uint64
	// LeaderLostAt is when the node last stopped knowing a leader, zero if it never has.
	LeaderLostAt time.Time
}

// StorageStatus is a node's disk usage.
type StorageStatus struct {
	// Bytes is the engine's size on disk. InUseBytes excludes deleted data that is not
	// reclaimed yet.
	Bytes      int64 `json:"bytes"`
	InUseBytes int64 `json:"in_use_bytes"`
	// QuotaBytes limits InUseBytes; 0 means no quota.
	QuotaBytes int64 `json:"quota_bytes"`
	// FreeBytes is the free space of the file system, ReserveBytes the part of it that
	// is kept free. Both are 0 without a file system.
	FreeBytes    int64 `json:"free_bytes,omitempty"`
	ReserveBytes int64 `json:"reserve_bytes,omitempty"`
	// DiskUsedBytes is what all programs store in that file system, 0 from nodes of earlier
	// versions.
	DiskUsedBytes int64 `json:"disk_used_bytes,omitempty"`
	// Slow is true if the disk is found to be slow, or to hang.
	Slow bool `json:"slow,omitempty"`
	// NoRoomFor lists the shards whose replica did not fit on the disk in the last few minutes.
	NoRoomFor []ShardID `json:"no_room_for,omitempty"`
	SetAside  SetAside  `json:"set_aside,omitzero"`
}

// BackupStatus is a node's view of the cluster's automatic backups.
type BackupStatus struct {
	// To is the destination.
	To string `json:"to"`
	// EverySeconds is the interval between backups.
	EverySeconds int64 `json:"every_seconds"`
	// Encrypted is true if the node encrypts its backups.
	Encrypted bool `json:"encrypted,omitempty"`
	// Time is when the last complete backup started, nil if none is known; Bytes is its size.
	Time  *time.Time `json:"time,omitempty"`
	Bytes int64      `json:"bytes,omitempty"`
	// Running is true while the node is taking a backup.
	Running bool `json:"running,omitempty"`
	// JournalSince is set while the node records the changes of tenants for the next backup.
	JournalSince *time.Time `json:"journal_since,omitempty"`
	// Late is true if there has been no backup for more than two intervals.
	Late bool `json:"late,omitempty"`
	// Problem is why the node's last attempt has failed.
	Problem string `json:"problem,omitempty"`
	// FutureTime is the time of a backup that is dated in the future by the node's clock, nil if
	// none is known. It does not count for Time and Late.
	FutureTime *time.Time `json:"future_time,omitempty"`
}

// Maintainer is a node's administrative interface. All methods are safe for concurrent
// use; those with a context block until done or until it ends.
type Maintainer interface {
	// Standing is local, cheap, and never blocks.
	Standing() Standing
	// Alarms lists the alarms of the cluster, by node and kind.
	Alarms(ctx context.Context) ([]Alarm, error)
	// RaiseAlarm and ClearAlarm are idempotent. They report whether they
	// changed anything.
	RaiseAlarm(ctx context.Context, a Alarm) (changed bool, err error)
	ClearAlarm(ctx context.Context, a Alarm) (changed bool, err error)
	// MoveLeader transfers all leaderships of this node to another one and returns once
	// that one leads. It returns ErrNotLeader if this node does not lead the system
	// shard, and ErrBadTransferee if the other can't lead it.
	MoveLeader(ctx context.Context, to NodeID) error
	// Defragment reclaims this node's unused disk space if it is over its quota, and else
	// does nothing. The work continues if ctx ends. It returns ErrNoSpace if the disk has
	// no room for it.
	Defragment(ctx context.Context) error
	// Statuses asks all nodes of the cluster for their status, this one first. One that
	// hangs delays the others by a second at most.
	Statuses(ctx context.Context) ([]StatusAnswer, error)
}

// StatusAnswer is a node's status, or the error of asking for it.
type StatusAnswer struct {
	// Endpoint is the address that a client has asked, empty if a node has asked its peer.
	Endpoint string
	// Node is 0 if it is not known which node should have answered.
	Node   NodeID
	Status Status
	Err    error
}
