package archive

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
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
	return s.journal.Swap(&recording{j, after, s.now()})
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

// writePartial ends the journal of a node that stops or has lost the job, and writes it. The node
// that goes on can't read what the tenants have compacted or removed by then.
func (s *Scheduler) writePartial(ctx context.Context) {
	r := s.journal.Swap(nil)
	defer r.close()
	if r == nil || !r.Finish(func(string, error) {}) {
		return
	}
	err := retryChanges(ctx, func() error {
		files, err := s.plan.To.List(ctx)
		// Retention may have removed the backup, or a node that began earlier has written one.
		lacksIt := func(f File) bool { return f.Name == r.after.Name && !f.hasPartial }
		if !slices.ContainsFunc(files, lacksIt) {
			return err
		}
		return s.plan.create(ctx, partialName(r.after.Name), 2*r.Bytes(), r.Write)
	})
	if err != nil {
		s.log.Warn("the journal since the last backup can't be written", "err", err)
	}
}

// findJournal returns the journal for a time and its backup, or no name.
//
// The first one that reaches the time has priority. A backup reads its tenants some time after it
// has begun, so the journal before it lasts until it is complete. And a partial journal began
// before the other one of its backup.
func (p Past) findJournal(ctx context.Context, t time.Time) (found string, after File) {
	last := len(p.files) - 1
	for last >= 0 && p.files[last].Time.After(t) {
		last--
	}
	for i := max(last-1, 0); i <= last; i++ {
		f := p.files[i]
		names := []string{journalName(f.Name)}
		if f.hasPartial {
			names = slices.Insert(names, 0, partialName(f.Name))
		}
		for _, name := range names {
			switch end, err := p.endOfJournal(ctx, name); {
			case !end.Before(t):
				return name, f
			case i == last && !errors.Is(err, fs.ErrNotExist): // its reader reports any damage
				found, after = name, f
			}
		}
	}
	return found, after
}

// withoutDamagedPartial leaves out the partial journal for a time, if it is damaged and its backup
// has another journal. Otherwise damage is empty.
func (p Past) withoutDamagedPartial(ctx context.Context, t time.Time) (_ Past, damage string) {
	_, f := p.findJournal(ctx, t)
	if !f.hasPartial {
		return p, ""
	}
	err := p.read(ctx, partialName(f.Name), func(name string, src io.Reader) error {
		skip := func(*backup.Span) backup.Sink { return backup.Sink{} }
		_, err := backup.ReadJournal(name, src, skip)
		return err
	})
	end, _ := p.endOfJournal(ctx, journalName(f.Name))
	if err == nil || end.IsZero() || !p.delivers(ctx, partialName(f.Name)) {
		return p, ""
	}
	p.files = slices.Clone(p.files)
	p.files[slices.Index(p.files, f)].hasPartial = false
	return p, err.Error()
}

// delivers reports whether all bytes of a file arrive. The errors of decryption do not tell.
func (p Past) delivers(ctx context.Context, name string) bool {
	file, err := open(ctx, p.in, name)
	if err == nil {
		defer file.Close()
		_, err = io.Copy(io.Discard, file)
	}
	return err == nil
}

// endOfJournal returns the time up to which a journal reaches, or zero if it can't be read.
func (p Past) endOfJournal(ctx context.Context, name string) (end time.Time, _ error) {
	journal, err := p.open(ctx, name)
	if err != nil {
		return end, err
	}
	defer journal.Close()
	if h, ok := backup.PeekJournal(journal.buffer()); ok {
		end = h.Time
	}
	return end, nil
}

// buffer lets the caller peek at the file.
func (b *Backup) buffer() *bufio.Reader {
	buffered := bufio.NewReader(b.Reader)
	b.Reader = buffered
	return buffered
}
