// Package backup defines the file format of backups: all keys of a cluster at one
// revision, with their leases, and its users and roles.
//
// It owns the bytes of that file, and knows no cluster: Write reads any kv.Store, and
// Read passes the contents to a Sink.
//
//	kv.Store ── Write ──> file ── Read ──> Sink: node.Restore, or nobody (a check)
//
// A history has the same format, but holds all changes between two backups instead of
// keys. A journal holds those of the tenants and users. Replay builds a backup as of any
// point in them.
//
//	kv.Store ── WriteHistory ──> history ──┬── Replay ──> backup
//	    Host ───── Journal ────> journal ──┤
//	                   the backup before ──┘
//
// The file (docs/internals/disk-format.md has it byte by byte):
//
//	header | users | keys … | leases … | (tenant | keys … | leases …) … | end, padding | SHA-256
//	         └ blocks of about a MiB, each with a CRC-32C
//
// Invariants:
//
//  1. A tenant's keys are from one revision, each once, ascending, without any later write.
//  2. The file has every lease that a key is attached to.
//  3. Every record has one encoding: only the shortest form of a number is accepted.
//  4. A file with changed, missing or additional bytes is refused, with the offset
//     where the reader noticed it.
//  5. A file has the lowest format that holds its contents, and earlier releases refuse it.
//  6. Its size modulo 512 is 32, and its last 32 bytes are the SHA-256 of the bytes
//     before them: etcdctl expects this of a snapshot.
//  7. A replayed tenant has the keys of one of its revisions, or is omitted. Coverage names each
//     that is not as of the wanted time.
package backup

import (
	"crypto/sha256"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/kv"
)

// Header is the start of a backup.
type Header struct {
	// Cluster is the cluster of the backup.
	Cluster kv.ClusterID
	// History is that of the keys. It is 0 in histories and journals, and before release 0.5.0.
	History kv.HistoryID
	// Revision is the revision of the keys.
	Revision kv.Revision
	// Time is when it was begun, to the millisecond.
	Time time.Time
	// After is 0 in a backup. A history holds the changes in (After, Revision].
	// NextKeysCRC is the Summary.KeysCRC of the next backup, taken at Revision.
	After       kv.Revision
	NextKeysCRC uint32
}

// Summary describes a complete backup.
type Summary struct {
	Header
	Tenants TenantTotals
	// Owner is set in a tenant's own backup, from release 0.4.0 on.
	Owner *auth.TenantSettings
	// Keys, Leases and KeysCRC are of the default tenant.
	Keys   int64
	Leases int64
	// KeysCRC is the CRC-32C of the records of all keys.
	KeysCRC uint32
	// Users counts the users. AuthEnabled is true if authentication is enabled.
	Users       int
	AuthEnabled bool
	// Bytes is the size of the file.
	Bytes int64
	// Checksum is the SHA-256 at the end of the file.
	Checksum [sha256.Size]byte
}
