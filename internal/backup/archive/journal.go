package archive

import (
	"bufio"
	"context"
	"errors"
	"io/fs"
	"time"

	"github.com/miruvor/miruvor/internal/backup"
)

// journalIntervalMax is the longest time between two reads of a tenant's changes.
const journalIntervalMax = 10 * time.Second

// recording is a journal that this node records, and the backup that it follows.
type recording struct {
	*backup.Journal
	after File
	began time.Time
}

// record begins the journal after a backup, if the plan asks for it. It returns the one that it
// replaces, or nil. The caller closes that.
func (s *Scheduler) record(ctx context.Context, after File, omitted []string) *recording {
	if s.host == nil {
		return nil
	}
	j, err := backup.StartJournal(ctx, s.host, backup.JournalOptions{
		Cluster: after.Cluster, Revision: after.Revision, Omitted: omitted, Temp: s.plan.Temp,
		Since:    after.Time.Add(-min(s.plan.Every, clockSkewMax)),
		Interval: min(s.plan.checkInterval(), journalIntervalMax),
	})
	if err != nil { // the next check tries again, and catches up
		s.log.Warn("the changes of tenants are not recorded yet", "err", err)
		return s.journal.Swap(nil)
	}
	return s.journal.Swap(&recording{j, after, time.Now().UTC()})
}

func (r *recording) close() {
	if r != nil {
		r.Close()
	}
}

// ensureJournal begins the journal after the last backup, on a node that has not made that.
func (s *Scheduler) ensureJournal(ctx context.Context, owner Owner) {
	if s.host == nil || s.journal.Load() != nil {
		return
	}
	files, _ := s.list(ctx, owner) // the next backup reports a failure
	if n := len(files); n > 0 && s.isLast(files[n-1]) {
		s.record(ctx, files[n-1], nil)
	}
}

// isLast reports whether no later backup is known.
func (s *Scheduler) isLast(f File) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.last.After(f.Time)
}

// writeJournal writes the journal up to the backup next, and begins the one after it. What a
// tenant lacks is no failure: that may be its own doing.
func (s *Scheduler) writeJournal(ctx context.Context, next File, omitted []string) error {
	r := s.record(ctx, next, omitted)
	defer r.close()
	lacks := func(tenant string, cause error) {
		s.log.Warn("the journal lacks the last changes of a tenant", "tenant", tenant, "err", cause)
	}
	if r == nil || !r.Finish(lacks) || ctx.Err() != nil {
		return ctx.Err()
	}
	return retryChanges(ctx, func() error {
		return s.plan.create(ctx, journalName(r.after.Name), 2*r.Bytes(), r.Write)
	})
}

// findJournal returns the backup whose journal has a time, or the zero File.
//
// A backup reads its tenants some time after it has begun. So the journal before it lasts until
// the backup is complete, and has priority.
func (p Past) findJournal(ctx context.Context, t time.Time) (File, error) {
	last := len(p.files) - 1
	for last >= 0 && p.files[last].Time.After(t) {
		last--
	}
	for i := max(last-1, 0); i <= last; i++ {
		journal, err := p.open(ctx, journalName(p.files[i].Name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return File{}, err
		}
		h, ok := backup.PeekJournal(journal.buffer())
		_ = journal.Close()                        // it was only read
		if i == last || !ok || !h.Time.Before(t) { // if it is damaged, its reader says how
			return p.files[i], nil
		}
	}
	return File{}, nil
}

// buffer lets the caller peek at the file.
func (b *Backup) buffer() *bufio.Reader {
	buffered := bufio.NewReader(b.Reader)
	b.Reader = buffered
	return buffered
}
