package kv

import "context"

// Record is a document of the cluster, such as its users and roles, stored in the
// system shard.
type Record struct {
	// Version grows with each change. It is 0 if the record does not exist.
	Version uint64
	Data    []byte
	// IsTail means that Data is only what was appended after the version that the reader knows.
	IsTail bool
}

// RecordBytesMax bounds the data of a record, with all that was appended.
const RecordBytesMax = 4 << 20

// RecordName names a record.
type RecordName uint8

// RecordAuth has the users and roles.
const RecordAuth RecordName = 1

// The records of package timeline, which tell when revisions were written.
const (
	RecordRecentTimes RecordName = 3
	RecordOlderTimes  RecordName = 4
)

// RecordTokens has the expiries of the tokens that have been in use for long.
const RecordTokens RecordName = 5

// RecordUndos has the latest revisions that undos have written. Each is followed by the first
// revision of its span, both in 8 bytes.
const RecordUndos RecordName = 6

// RecordStore has the records of a cluster. Its methods are safe for concurrent use.
type RecordStore interface {
	// Record is a linearizable read. It omits Data if the version equals known, and returns a
	// tail if there were only appends since then.
	Record(ctx context.Context, name RecordName, known uint64) (Record, error)
	// LocalRecord returns what this node has stored. It may be stale, and is missing on a
	// node without the system shard.
	LocalRecord(name RecordName) (r Record, ok bool)
	// ReplaceRecord writes a record if it still has the given version, and returns the
	// new version. It returns ErrConflict on a version mismatch, ErrTooLarge, and
	// ErrUncertain if it may have been written.
	ReplaceRecord(
		ctx context.Context, name RecordName, version uint64, data []byte,
	) (uint64, error)
	// AppendRecord is ReplaceRecord by the data that the record has, followed by tail. It returns
	// errors.ErrUnsupported if the caller has to replace the record instead.
	AppendRecord(
		ctx context.Context, name RecordName, version uint64, tail []byte,
	) (uint64, error)
}
