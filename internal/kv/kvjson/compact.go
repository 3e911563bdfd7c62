package kvjson

import "github.com/miruvor/miruvor/internal/kv"

// Compact requests a compaction of the history below a revision: {"revision":7}.
type Compact struct {
	Revision *Floor `json:"revision"`
	// At is a time, in place of Revision.
	At string `json:"at,omitempty"`
}

// Floor is the oldest revision to keep.
type Floor kv.Revision

func (Floor) wanted() string { return wholeNumber(1, int64(kv.RevisionMax)) }

// NewCompact returns a compaction request.
func NewCompact(revision kv.Revision) Compact {
	return Compact{Revision: new(Floor(revision))}
}

// Decode validates and returns the revision.
func (j *Compact) Decode() (kv.Revision, error) {
	if j.Revision == nil {
		return 0, kv.Invalid("revision is missing, it is the oldest to keep")
	}
	if *j.Revision < 1 {
		return 0, kv.Invalid("revision is %d, it must be %s", *j.Revision, j.Revision.wanted())
	}
	return kv.Revision(*j.Revision), nil
}

// Compacted answers Compact: {"revision":9,"compacted":7}.
type Compacted struct {
	// Revision is the cluster's current one.
	Revision kv.Revision `json:"revision"`
	// Compacted is the oldest revision that can still be read.
	Compacted kv.Revision `json:"compacted"`
}
