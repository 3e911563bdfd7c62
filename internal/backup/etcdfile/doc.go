// Package etcdfile reads and writes snapshots of etcd: the file that etcdctl snapshot
// save, kubeadm and k3s write, and a copy of an etcd's member/snap/db.
//
// It owns etcd's schema. Package bolt owns the database's page format:
//
//	file ── Read ──> Sink: node.Restore, or nobody (a check)
//	file ── Open ──> versions.Source
//	kv.Store ── Write ──> file
//
//	key    revision -> version of a key, or its deletion     since the last compaction
//	lease  id -> time to live
//	meta   scheduledCompactRev, finishedCompactRev; the state of Raft
//	auth, authUsers, authRoles
//	alarm, cluster, members, members_removed
//
// A snapshot ends with the SHA-256 of the bytes before it, a copy of a database does
// not. Read distinguishes them by the size modulo 512, as etcd does.
//
// Read ignores the state of the old cluster: members, alarms, and Raft's. Write does
// not write it: etcdutl snapshot restore creates it.
package etcdfile

import (
	"crypto/sha256"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// Summary describes a complete snapshot.
type Summary struct {
	// Revision is the current revision. Compacted is the oldest readable one, or 0 if
	// nothing was compacted.
	Revision, Compacted kv.Revision
	// Versions counts the versions of all keys, including deletions.
	Versions int64
	Leases   int64
	// Tables has the users and roles. It has no key to sign tokens.
	Tables auth.Tables
	// Owner is set in a snapshot of a tenant, from release 0.4.0 on. etcd ignores it.
	Owner *auth.TenantSettings
	// Bytes is the size of the file, and Checksum is the SHA-256 of the database in it.
	Bytes    int64
	Checksum [sha256.Size]byte
	// Sealed is true if the file has the checksum at its end.
	Sealed bool
	// CrashesEtcd is true if etcd may panic on the file's tree. Release 0.2.0 could
	// write such files.
	CrashesEtcd bool
}

// Version is a version of a key, or its deletion, which has only Key and ModRevision.
type Version struct {
	kv.KeyValue
	// Place is the position of the change in its transaction, from 0.
	Place   uint32
	Deleted bool
}

const (
	bucketKeys    = "key"
	bucketLeases  = "lease"
	bucketMeta    = "meta"
	bucketAuth    = "auth"
	bucketUsers   = "authUsers"
	bucketRoles   = "authRoles"
	bucketAlarms  = "alarm"
	bucketCluster = "cluster"
	bucketMembers = "members"
	bucketRemoved = "members_removed"

	keyScheduled      = "scheduledCompactRev"
	keyFinished       = "finishedCompactRev"
	keyStorageVersion = "storageVersion"
	keyIndex          = "consistent_index"
	keyOwner          = "tenantOfMiruvor"
	keyTerm           = "term"
	keyAuthEnabled    = "authEnabled"
	keyAuthRevision   = "authRevision"
)

// sectorBytes divides the size of a file without its checksum.
const sectorBytes = 512
