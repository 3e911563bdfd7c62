package follow

import (
	"context"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// marks is the answer to a regular poll, and when that began.
type marks struct {
	*Catalog
	at time.Time
}

// mark is a state of a tied tenant and of its source. While it stays, the tenant need not ask the
// source. The zero value is unknown.
type mark struct {
	source  kv.ClusterID
	applied uint64
	epoch   uint64
}

// marksAgeMax is the age from which marks show nothing.
const marksAgeMax = 3 * pollPause

// mark returns the tenant's last mark, and when it was asked for. It does not block.
func (s *Store) mark(r *record) (m mark, at time.Time) {
	if !r.Tied {
		return m, at
	}
	last, entry := s.cfg.Cluster.marks.Load(), s.entry()
	if last == nil || entry == nil || s.since(last.at) > marksAgeMax {
		return m, at
	}
	if theirs := last.Find(&entry.Settings); theirs != nil && last.Marks[theirs.Shard] != 0 {
		m = mark{TenantID(last.Cluster, theirs.Shard), last.Marks[theirs.Shard], r.Epoch}
	}
	return m, last.at
}

// is reports whether two marks are known, and the same.
func (m mark) is(other mark) bool { return m == other && m != mark{} }

// awaitChanges is awaitHead, unless the mark is still the one that was reached. It returns the time
// from which the follower has all of its source.
func (s *Store) awaitChanges(ctx context.Context, r *record, reached *mark) (time.Time, error) {
	now, at := s.mark(r)
	if now.is(*reached) {
		return at, nil
	}
	at = s.cfg.Runtime.Now()
	err := s.awaitHead(ctx, r)
	if err == nil {
		*reached = now
	}
	return at, err
}

// markedPoll is the last poll that has succeeded.
type markedPoll struct {
	mark mark
	at   time.Time
}

// quietPause is the time between two polls while the mark stays.
const quietPause = time.Minute

// run calls poll, unless that would find nothing new.
func (last *markedPoll) run(s *Store, r *record, poll func() error) error {
	now, _ := s.mark(r)
	if now.is(last.mark) && s.since(last.at) < quietPause {
		return nil
	}
	err := poll()
	if *last = (markedPoll{}); err == nil {
		*last = markedPoll{now, s.cfg.Runtime.Now()}
	}
	return err
}
