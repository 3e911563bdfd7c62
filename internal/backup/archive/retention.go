package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/event"
)

// removeOld removes the cluster's expired and unfinished backups. Without the founding it can't
// tell them from another cluster's, and removes nothing. made is the last backup, and took so long.
func (s *Scheduler) removeOld(ctx context.Context, made File, took time.Duration) error {
	owner := made.Owner
	now, trust := s.cluster.Time()
	if owner.Founding == 0 || !trust.MayExpire() {
		return nil
	}
	if err := s.plan.To.RemoveUnfinished(ctx, owner, now.Add(-unfinishedAge)); err != nil {
		s.log.Warn("unfinished backups can't be listed or removed",
			"in", s.plan.To.String(), "err", err)
	}
	if s.plan.Keep == 0 {
		return nil
	}
	files, failed := s.listAll(ctx, owner)
	isExpired := map[string]bool{}
	for _, f := range expired(files, now.Add(-s.plan.Keep)) {
		isExpired[f.Name] = true
	}
	gapMax := max(s.plan.Every, took) + s.plan.checkInterval()
	for _, f := range outlived(files, s.plan.Keep, gapMax) {
		isSuperseded := s.inFuture(f.Time) && f.Revision <= made.Revision
		if !isExpired[f.Name] && !isSuperseded || f.Name == made.Name {
			continue
		}
		err := s.remove(ctx, f)
		if errors.Is(err, errUnavailable) {
			return err
		}
		failed = cmp.Or(failed, err) // a locked backup must not keep the later ones
	}
	return failed
}

// remove removes a backup, and first its changes: nothing would find them without the backup.
func (s *Scheduler) remove(ctx context.Context, f File) error {
	names := []string{historyName(f.Name), journalName(f.Name), partialName(f.Name), f.Name}
	for _, name := range names {
		if err := s.plan.To.Remove(ctx, name); err != nil {
			return err
		}
	}
	s.log.Info("old backup removed", event.Backup, "from", s.plan.To.String(), "name", f.Name)
	return nil
}

// expired returns the backups to remove: those older than before whose successor has at
// least their revision. That keeps the newest backup, and the last one before a data
// loss.
func expired(files []File, before time.Time) (old []File) {
	for i, f := range files {
		if f.Time.Before(before) && i+1 < len(files) && files[i+1].Revision >= f.Revision {
			old = append(old, f)
		}
	}
	return old
}

// outlived returns the backups that are older than keep by the backups that follow them. It counts
// at most gapMax from one to the next. So a jump of the clock ages them like one more backup.
func outlived(files []File, keep, gapMax time.Duration) []File {
	files = slices.SortedStableFunc(slices.Values(files), byRevision)
	var age time.Duration
	for i := len(files) - 1; i > 0; i-- {
		if age += min(files[i].Time.Sub(files[i-1].Time).Abs(), gapMax); age >= keep {
			return files[:i]
		}
	}
	return nil
}

func byRevision(a, b File) int { return cmp.Compare(a.Revision, b.Revision) }
