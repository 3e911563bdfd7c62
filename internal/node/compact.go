package node

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/core/control"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// The limits of the history that an automatic compaction may keep.
const (
	retentionMin = time.Second
	// RetentionMax is the greatest age for automatic compaction.
	RetentionMax = 366 * 24 * time.Hour
)

func checkAutoCompaction(a control.AutoCompaction) []error {
	var problems []error
	if a.Retention != 0 && (a.Retention < retentionMin || a.Retention > RetentionMax) {
		problems = append(problems, kv.Invalid(
			"auto-compaction-retention: %v, it must be from %v to %d days, or 0, which keeps all",
			a.Retention, retentionMin, RetentionMax/(24*time.Hour)))
	}
	if a.Revisions < 0 || a.Revisions > int64(kv.RevisionMax) {
		problems = append(problems, kv.Invalid(
			"auto-compaction-retention: %d revisions are outside 0 to %d", a.Revisions,
			int64(kv.RevisionMax)))
	}
	return problems
}

// readPast is control.Config.ReadPast.
func (r *resources) readPast(record func(kv.RecordName) kv.Record) control.Past {
	now, trust := r.Time()
	if !trust.MayExpire() {
		return nil
	}
	line, err := timeline.Stored(record, now)
	if err != nil {
		r.log.Warn("automatic compaction can't read the times of revisions", "error", err)
	}
	return func(age time.Duration) kv.Revision {
		moment, _ := line.At(now.Add(-age)) // it has revision 0 if the line begins later
		return moment.Revision
	}
}

// checkFloor refuses a read at a revision that this node knows to be compacted. A serializable
// read does not ask the oracle, and an idle shard may get the floor many seconds later.
func (s *store) checkFloor(rev kv.Revision) error {
	if known := s.system(); known != nil {
		return mvcc.CheckFloor(rev, known.Compacted)
	}
	return nil
}

// Compact implements kv.Store.
func (s *store) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	switch {
	case rev <= 0:
		return 0, kv.Because(kv.ErrCompacted, "there is no revision %d; the first is %d",
			int64(rev), int64(kv.FirstRevision))
	case rev > kv.RevisionMax:
		return 0, kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet", int64(rev))
	}
	r, err := s.do(ctx, nil, worker.Request{Compact: &wire.Compact{Revision: rev}})
	if err != nil {
		return 0, err
	}
	return r.Compacted.Current, nil
}
