package archive

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/timeline"
)

// writeHistory writes the changes between the backup made and its predecessor, if the plan asks for
// it and there are any. It lists again, since another node may have finished that meanwhile.
func (s *Scheduler) writeHistory(
	ctx context.Context, made File, sum backup.Summary, size int64,
) error {
	if !s.plan.History {
		return nil
	}
	return retryChanges(ctx, func() error {
		files, err := s.listAll(ctx, made.Owner)
		if err != nil { // an incomplete list may name the wrong predecessors
			return err
		}
		for _, last := range predecessors(files, made) {
			failed := s.writeChanges(ctx, last, sum, size) // one history is of use alone
			err = cmp.Or(err, failed)
		}
		return err
	})
}

// predecessors returns the backups whose history leads to next: the one before it by name, and the
// one by revision. They differ only after a wrong clock or a loss of data, which look the same.
// Then no history is replaced.
func predecessors(files []File, next File) (found []File) {
	var named, numbered File
	for _, f := range files {
		if f.Name < next.Name {
			named = f
		}
		if f.Name != next.Name && f.Revision <= next.Revision && f.Revision >= numbered.Revision {
			numbered = f
		}
	}
	return slices.DeleteFunc(slices.Compact([]File{numbered, named}), func(f File) bool {
		return f.Name == "" || f.Revision >= next.Revision || f.HasHistory && named != numbered
	})
}

// completeHistory writes the history that leads to the backup before made, if the node that took
// that has hung or stopped first. If it goes on, it writes the same changes.
func (s *Scheduler) completeHistory(ctx context.Context, made File, size int64) {
	if !s.plan.History {
		return
	}
	files, _ := s.list(ctx, made.Owner)
	i := slices.IndexFunc(files, func(f File) bool { return f.Name == made.Name })
	if i < 2 {
		return
	}
	from, to := files[i-2], files[i-1]
	if to.Name == s.made || from.HasHistory || from.Revision >= to.Revision ||
		to.Revision > made.Revision {
		return
	}
	// The node may be unable to decrypt that backup, so it computes the checksum anew.
	opts := backup.Options{Time: to.Time, Revision: to.Revision, Retry: patient}
	sum, err := backup.Write(ctx, s.cluster, io.Discard, opts)
	if err == nil {
		err = s.writeChanges(ctx, from, sum, size)
	}
	if err != nil {
		s.log.Warn("a gap in the history can't be closed", "after", from.Name, "err", err)
	}
}

func (s *Scheduler) writeChanges(
	ctx context.Context, last File, next backup.Summary, size int64,
) error {
	times, err := timeline.Read(ctx, s.cluster, next.Revision)
	if err != nil {
		return err
	}
	users := func(ctx context.Context) (*auth.Tables, error) {
		t, err := s.users(ctx)
		if err == nil && s.host != nil {
			t.Retired = s.host.ShardMap().System.Retired.From(last.Revision + 1)
		}
		return t, err
	}
	err = s.plan.create(ctx, historyName(last.Name), size, func(w io.Writer) error {
		_, err := backup.WriteHistory(ctx, s.cluster, w, last.Revision, next,
			backup.Options{Users: users, Times: times, Retry: patient})
		return err
	})
	if errors.Is(err, kv.ErrCompacted) && s.wasForced(ctx, next.Revision-last.Revision) {
		s.log.Info("the history has a gap at a forced promotion", "after", last.Name)
		return nil
	}
	return err
}

// wasForced reports whether a forced promotion, here or of the source, explains a step in the
// revisions. That compacts on purpose. An old primary's step is shorter by its lost writes.
func (s *Scheduler) wasForced(ctx context.Context, step kv.Revision) bool {
	st, err := s.cluster.Status(ctx)
	return err == nil && st.Follow != nil && step > kv.ForcedBump/2
}

// retryChanges tries some times to write a history or a journal.
func retryChanges(ctx context.Context, write func() error) error {
	for tried := 1; ; tried++ {
		err := write()
		if err == nil || errors.Is(err, kv.ErrCompacted) || tried == attempts {
			return err
		}
		select { // the next backup won't make up for it
		case <-time.After(retryPauseMin):
		case <-ctx.Done():
			return err
		}
	}
}
