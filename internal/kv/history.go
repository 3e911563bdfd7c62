package kv

import (
	"fmt"
	"time"
)

// HistoryID names a History. 0 means unknown, as for an etcd.
type HistoryID uint64

func (id HistoryID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// History is the identity of one sequence of writes. A founding begins one. A restore, a recovery
// and a forced promotion may lose writes, so each begins a child. A standby has the history of its
// source, and goes on with it after a planned promotion (decision 68).
type History struct {
	ID HistoryID `json:"id,string,omitempty"`
	// Parent is the history from which the first keys have come, 0 for none or an unknown one.
	Parent HistoryID `json:"parent,string,omitempty"`
	// The history has all that its parent had at the revision LeftAt of the default tenant, and at
	// the Unix time LeftAtSeconds. They are 0 if that is not known. A restore has no time, and so
	// includes nothing: it may be a drill, beside a parent that goes on.
	LeftAt        Revision `json:"left_at_revision,omitempty"`
	LeftAtSeconds int64    `json:"left_at_seconds,omitempty"`
}

// Child returns a history without an ID that has all of h up to a revision and a time. The time is
// zero if it is not known.
func (h History) Child(rev Revision, at time.Time) History {
	return History{Parent: h.ID, LeftAt: rev, LeftAtSeconds: max(at.Unix(), 0)}
}

// Differs reports whether both histories are known, and are not the same.
func (h History) Differs(other History) bool {
	return h.ID != 0 && other.ID != 0 && h.ID != other.ID
}

// Includes reports whether h has all that another history had at a revision and a time. The time
// counts because tenants and users change without a revision of the default tenant. If the parent
// has gone on to a state that h does not include, the two have forked.
func (h History) Includes(other HistoryID, rev Revision, at time.Time) bool {
	return h.Parent == other && rev <= h.LeftAt && at.Unix() <= h.LeftAtSeconds
}

// revisionEpoch is the time from which RevisionOfTime counts.
var revisionEpoch = time.Date(2025, time.January, 1, 0, 0, 0, 0, time.UTC)

// RevisionOfTime returns a million revisions for each second since 2025, and 0 for earlier times.
// No cluster writes that fast, so one that was below this revision once stays below it. It reaches
// BumpMax in 2167.
func RevisionOfTime(t time.Time) Revision {
	return Revision(max(t.Sub(revisionEpoch).Microseconds(), 0))
}

// RestoreBumpMin is the least that a restore skips of revisions that are ahead of RevisionOfTime.
// It is far more than the leases that can expire in a tenant while it is replaced.
const RestoreBumpMin Revision = 10_000_000

// RevisionAfter returns a revision above all that clients can have seen by now, of a store that
// had the revision rev at the time then. It needs no memory of earlier restores: each of these has
// begun at the revision of an earlier time. A store that a bump has put ahead of the time keeps
// its lead. then is zero if it is not known.
func RevisionAfter(rev Revision, then, now time.Time) Revision {
	floor := RevisionOfTime(now)
	if rev < floor {
		return floor
	}
	return rev + max(floor-RevisionOfTime(then), RestoreBumpMin)
}
