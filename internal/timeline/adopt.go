package timeline

import (
	"context"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// records is what a cluster has stored of its line, with the versions of the two records.
type records struct {
	line Line
	// hasOlder means that the line includes the older record.
	hasOlder      bool
	recent, older uint64
}

// readAfter reads the records that have samples above a revision.
func readAfter(ctx context.Context, c Cluster, after kv.Revision) (r records, err error) {
	r.line, r.recent, err = readRecord(ctx, c, kv.RecordRecentTimes)
	if err != nil || len(r.line) > 0 && r.line[0].Revision <= after {
		return r, err
	}
	older, version, err := readRecord(ctx, c, kv.RecordOlderTimes)
	r.line, r.hasOlder, r.older = older.Add(r.line...), true, version
	return r, err
}

// within returns the samples above the revision after, up to and including that of last.
func (l Line) within(after, last kv.Revision) Line {
	from := l.index(after + 1)
	return l[from:max(from, l.index(last+1))]
}

// After returns the samples above a revision that are saved, for Adopt in a follower of c.
func After(ctx context.Context, c Cluster, after kv.Revision) (Line, error) {
	r, err := readAfter(ctx, c, after)
	return r.line[r.line.index(after+1):], err
}

// adoptTries bounds how often Adopt begins again because the recorder has saved a sample.
const adoptTries = 8

// Adopt gives a follower the samples that its source has above a revision. They replace its own,
// which tell only when it has replayed. Adopt leaves out those that c has not reached, and returns
// the revision of the last one that it has stored, or else after.
func Adopt(ctx context.Context, c Cluster, after kv.Revision, theirs Line) (kv.Revision, error) {
	for try := 1; ; try++ {
		through, err := adopt(ctx, c, after, theirs)
		if !errors.Is(err, kv.ErrConflict) || try == adoptTries {
			return through, err
		}
	}
}

func adopt(ctx context.Context, c Cluster, after kv.Revision, theirs Line) (kv.Revision, error) {
	own, err := readAfter(ctx, c, after)
	if err != nil {
		return after, err
	}
	// This is read second, so a later sample is of a history that the follower has given up.
	current, err := Current(ctx, c)
	if theirs = theirs.within(after, current); err != nil || len(theirs) == 0 {
		return after, err
	}
	through := theirs.Last().Revision
	next := slices.Clone(own.line.within(0, after)).Add(theirs...)
	next = next.Add(own.line.within(through, current)...)
	if slices.Equal(next, own.line) {
		return through, nil
	}
	if own.hasOlder {
		next = next.thin(olderMax)
		_, err = c.ReplaceRecord(ctx, kv.RecordOlderTimes, own.older, next.Encode())
		next = Line{next.Last()}
	}
	if err == nil {
		err = storeRecent(ctx, c, next, own.recent)
	}
	if err != nil {
		return after, err
	}
	return through, nil
}
