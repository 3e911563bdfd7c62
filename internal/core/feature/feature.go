package feature

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The level of this source, and that of the release before.
const (
	Current  wire.Level = 23
	Previous wire.Level = 22
)

// The names of the same two releases, for messages.
const (
	CurrentRelease  = "0.5.0"
	PreviousRelease = "0.4.0"
)

// The formats of a data directory. A program refuses a directory whose format it does not know.
const (
	// FormatMin is the format of every directory in which this source has run its replicas. It is
	// the newest that the previous release reads, so a node can go back to that, but no further.
	FormatMin = 5
	// FormatHistories is the format of a cluster whose restore has raised the revisions, or has
	// named the history that it continues. The previous release can't be a member of it.
	FormatHistories = 6
	// FormatAppends is the format of a cluster that may have appended to a record.
	FormatAppends = 6
	// FormatMax is the newest format that this source reads.
	FormatMax = FormatHistories
)

// PreviousRecordBytesMax is kv.RecordBytesMax without LongRecords.
const PreviousRecordBytesMax = 1 << 20

// Feature is something that the previous release lacks. Its text says what a caller has to wait
// for.
type Feature string

// The features.
const (
	SignOuts    Feature = "a token can be signed out"
	Histories   Feature = "a restore can raise the revisions, or name its parent,"
	Joins       Feature = "a user that has permissions can join a tenant"
	LongRecords Feature = "users and roles can take more than 1 MiB"
)

// Check returns kv.ErrNotReady unless a cluster of a level may use the feature.
func (f Feature) Check(cluster wire.Level) error {
	if cluster >= Current {
		return nil
	}
	return kv.Because(kv.ErrNotReady,
		"%s once all nodes of the cluster are connected, and run Miruvor %s or later",
		f, CurrentRelease)
}
