package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup/etcdfile"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const snapshotName = "the source's snapshot"

// startOver copies the source again. Keys that the source may lack are saved first.
func (s *session) startOver(ctx context.Context, cause error) error {
	r, why := s.link.record, cause.Error()
	if !errors.Is(cause, errDiverged) {
		why = fmt.Sprintf("the source has compacted past revision %d", int64(s.position))
	}
	if r.state() == kv.Promoting {
		_, err := s.write(ctx, r.calledOff(why))
		return cmp.Or(err, errSuperseded)
	}
	head, err := s.link.Head(ctx, 0)
	switch {
	case err != nil:
		return err
	case head.Revision == kv.FirstRevision:
		return errors.New("the source is empty, as if it had lost its data, so this cluster " +
			"keeps its own; restore the source, or run miruvor promote --force")
	}
	s.cfg.Log.Warn("starting over with a new copy of the source", "reason", why)
	if errors.Is(cause, errDiverged) || head.Cluster != r.Cluster {
		name, err := s.cfg.Save(ctx)
		if err != nil {
			return fmt.Errorf("%s; save the keys before starting over: %w", why, err)
		}
		why += "; the earlier keys are in " + name
	}
	return s.copy(ctx, head, why)
}

// copy replaces everything here by a snapshot of the source. It deletes nothing until it has the
// whole file. It opens the watch first, so that the source may compact meanwhile.
func (s *session) copy(ctx context.Context, head Head, why string) error {
	s.cfg.Runtime.Sleep(ctx, -s.since(s.copyAt))
	began := s.cfg.Runtime.Now()
	defer func() {
		s.copyAt = s.cfg.Runtime.Now().Add(min(pollPause+s.since(began), promotionMax))
		s.progress.copied(0, 0)
	}()
	if err := s.openWatch(ctx, 0); err != nil {
		return err
	}
	watched, err := s.link.Head(ctx, 0)
	if err != nil {
		return err
	}
	file, err := s.link.Snapshot(ctx, func(done, total int64) { s.progress.copied(done/2, total) })
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	sum, leases, err := s.checkSnapshot(ctx, file)
	if err != nil {
		return err
	}
	if sum.Revision < watched.Revision || watched.Cluster != head.Cluster {
		return diverged("its snapshot does not fit its watch")
	}
	next := s.claim(wire.ModeCopying, head)
	next.Generation, next.StartedOver = next.Epoch+1, why
	if s.link.record, s.position, err = s.setTwice(ctx, next); err != nil {
		return err
	}
	s.batch, s.floor = batch{}, kv.FirstRevision
	s.report(taskReplay, nil)
	if err := s.restore(ctx, file, &sum, leases); err != nil {
		return err
	}
	next = *s.link.record
	next.Mode = wire.ModeFollowing
	if s.link.record, _, err = s.set(ctx, next); err == nil {
		s.cfg.Log.Info("copied the source", "revision", int64(sum.Revision), "bytes", sum.Bytes,
			"took", s.since(began))
	}
	return err
}

// checkSnapshot verifies a whole snapshot, and returns its leases.
func (s *session) checkSnapshot(
	ctx context.Context, file io.ReadSeeker,
) (sum etcdfile.Summary, leases []kv.Lease, err error) {
	sum, err = etcdfile.Read(snapshotName, file, etcdfile.Sink{
		Lease:   func(l *kv.Lease) error { leases = append(leases, *l); return nil },
		Version: func(*etcdfile.Version) error { return ctx.Err() },
	})
	if err != nil || sum.Compacted <= kv.FirstRevision || sum.Compacted < sum.Revision {
		return sum, leases, err
	}
	// If compactions keep overtaking a Miruvor's snapshot, that claims to be compacted at the next
	// revision, whose changes it lacks. The source has no such compaction.
	switch _, err = s.link.Head(ctx, sum.Compacted-1); {
	case err == nil:
		err = errors.New("the source's compactions have overtaken its snapshot")
	case errors.Is(err, kv.ErrCompacted):
		_, err = s.link.Head(ctx, sum.Revision)
	}
	return sum, leases, err
}

// restore writes the contents of a snapshot. The users come first, and are in force on all nodes
// before the first key is here.
func (s *session) restore(
	ctx context.Context, file io.ReadSeeker, sum *etcdfile.Summary, leases []kv.Lease,
) error {
	own, err := s.readUsers(ctx)
	if err == nil {
		err = own.replace(ctx, &sum.Tables)
	}
	if err == nil && sum.Tables.Enabled {
		s.cfg.Runtime.Sleep(ctx, auth.ViewTTL)
	}
	if err == nil {
		err = s.each(len(leases), func(i int) error { return s.link.grant(ctx, leases[i]) })
	}
	if err == nil {
		err = s.restoreVersions(ctx, file, sum)
	}
	if err == nil {
		err = s.compact(ctx, sum.Compacted)
	}
	return err
}

func (s *session) restoreVersions(
	ctx context.Context, file io.ReadSeeker, sum *etcdfile.Summary,
) error {
	var events []kv.Event // of one revision
	done := 0.0
	_, err := etcdfile.Read(snapshotName, file, etcdfile.Sink{
		Version: func(v *etcdfile.Version) (err error) {
			done++
			if len(events) > 0 && events[0].KV.ModRevision != v.ModRevision {
				err = s.addResponse(ctx, &kv.WatchResponse{Events: events})
				events = events[:0]
				share := (1 + done/float64(sum.Versions)) / 2
				s.progress.copied(int64(share*float64(sum.Bytes)), sum.Bytes)
			}
			e := kv.Event{KV: v.KeyValue, Deleted: v.Deleted}
			e.KV.Key, e.KV.Value = bytes.Clone(v.Key), bytes.Clone(v.Value)
			events = append(events, e)
			return err
		},
	})
	if err == nil {
		err = s.addResponse(ctx, &kv.WatchResponse{Events: events, Revision: sum.Revision})
	}
	if err == nil {
		err = s.flush(ctx)
	}
	return err
}
