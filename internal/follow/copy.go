package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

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
		return fmt.Errorf("the source is empty, as if it had lost its data, so this %s keeps its "+
			"own; restore the source, or run %s --force", s.noun(), s.promoteCommand())
	}
	if err := s.checkLastSize(ctx); err != nil {
		return err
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
	if err := s.awaitTurn(ctx); err != nil {
		return err
	}
	began := s.cfg.Runtime.Now()
	defer func() {
		s.copyAt = s.cfg.Runtime.Now().Add(min(pollPause+s.since(began), promotionMax))
		s.progress.copied(0, 0)
		if s.cfg.Copies != nil {
			<-s.cfg.Copies
		}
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
	snap, err := s.checkSnapshot(ctx, file)
	if err != nil {
		return err
	}
	if snap.Revision < watched.Revision || watched.Cluster != head.Cluster {
		return diverged("its snapshot does not fit its watch")
	}
	next := s.claim(wire.ModeCopying, head)
	next.StartedOver = why
	if err = s.replace(ctx, next, snap, wire.ModeFollowing); err == nil {
		s.verified, s.inDoubt = verifiedKeys{all: true}, false
		s.cfg.Log.Info("copied the source", "revision", int64(snap.Revision), "bytes", snap.Bytes,
			"took", s.since(began))
	}
	return err
}

// awaitTurn adds an element to Config.Copies.
func (s *session) awaitTurn(ctx context.Context) error {
	if err := s.checkLastSize(ctx); err != nil || s.cfg.Copies == nil {
		return err
	}
	for {
		select {
		case s.cfg.Copies <- struct{}{}:
			return nil
		default:
		}
		s.report(taskReplay, nil)
		_, epoch := s.Mode()
		if epoch > s.link.record.Epoch || !s.leads() || !s.cfg.Runtime.Sleep(ctx, stepPause) {
			return errSuperseded
		}
	}
}

// tooLargePause is the time after which a source that did not fit the quota may have shrunk.
const tooLargePause = time.Minute

// checkLastSize spares the source another snapshot while the last one does not fit.
func (s *session) checkLastSize(ctx context.Context) error {
	if s.since(s.copyAt) > tooLargePause {
		return nil
	}
	err := s.checkRoom(ctx, s.needs)
	if err != nil {
		s.cfg.Runtime.Sleep(ctx, pollPause)
	}
	return err
}

// snapshot is a verified file in etcd's format.
type snapshot struct {
	etcdfile.Summary
	name   string
	file   io.ReadSeeker
	leases []kv.Lease
	// versionBytes counts the keys and values of all versions.
	versionBytes int64
}

func readSnapshot(ctx context.Context, name string, file io.ReadSeeker) (_ *snapshot, err error) {
	snap := &snapshot{name: name, file: file}
	snap.Summary, err = etcdfile.Read(name, file, etcdfile.Sink{
		Lease: func(l *kv.Lease) error { snap.leases = append(snap.leases, *l); return nil },
		Version: func(v *etcdfile.Version) error {
			snap.versionBytes += int64(len(v.Key) + len(v.Value))
			return ctx.Err()
		},
	})
	return snap, err
}

// checkSnapshot verifies a whole snapshot of the source.
func (s *session) checkSnapshot(ctx context.Context, file io.ReadSeeker) (*snapshot, error) {
	snap, err := readSnapshot(ctx, snapshotName, file)
	if s.needs = snap.versionBytes; err == nil {
		err = s.checkRoom(ctx, s.needs)
	}
	if err != nil || snap.Compacted <= kv.FirstRevision || snap.Compacted < snap.Revision {
		return snap, err
	}
	// If compactions keep overtaking a Miruvor's snapshot, that claims to be compacted at the next
	// revision, whose changes it lacks. The source has no such compaction.
	switch _, err = s.link.Head(ctx, snap.Compacted-1); {
	case err == nil:
		err = errors.New("the source's compactions have overtaken its snapshot")
	case errors.Is(err, kv.ErrCompacted):
		_, err = s.link.Head(ctx, snap.Revision)
	}
	return snap, err
}

// replace deletes all keys by the record next, writes a snapshot, and then sets a mode.
func (s *session) replace(ctx context.Context, next record, snap *snapshot, then wire.Mode) error {
	next.Generation = next.Epoch + 1
	var err error
	if s.link.record, s.position, err = s.setTwice(ctx, next); err != nil {
		return err
	}
	s.batch, s.floor = batch{}, kv.FirstRevision
	s.report(taskReplay, nil)
	if err = s.restoreUsers(ctx, &snap.Tables); err == nil {
		grant := func(i int) error { return s.link.grant(ctx, snap.leases[i]) }
		err = s.each(len(snap.leases), grant)
	}
	if err == nil {
		err = s.restoreVersions(ctx, snap)
	}
	if err != nil {
		return err
	}
	return s.finishCopy(ctx, snap.Compacted, then)
}

// finishCopy compacts what the source has, and leaves the mode of copying.
func (s *session) finishCopy(ctx context.Context, floor kv.Revision, then wire.Mode) error {
	err := s.compact(ctx, floor)
	if err == nil {
		next := *s.link.record
		next.Mode = then
		s.link.record, _, err = s.set(ctx, next)
	}
	return err
}

// restoreUsers returns once a snapshot's users are in force on all nodes.
func (s *session) restoreUsers(ctx context.Context, tables *auth.Tables) error {
	if !s.sharesUsers(s.link.record) {
		return nil
	}
	own, err := s.readUsers(ctx)
	if err == nil {
		err = own.replace(ctx, tables)
	}
	if err == nil && tables.Enabled {
		s.cfg.Runtime.Sleep(ctx, auth.ViewTTL)
	}
	return err
}

func (s *session) restoreVersions(ctx context.Context, snap *snapshot) error {
	var events []kv.Event // of one revision
	done := 0.0
	_, err := etcdfile.Read(snap.name, snap.file, etcdfile.Sink{
		Version: func(v *etcdfile.Version) (err error) {
			done++
			if len(events) > 0 && events[0].KV.ModRevision != v.ModRevision {
				err = s.addResponse(ctx, &kv.WatchResponse{Events: events})
				events = events[:0]
				share := (1 + done/float64(snap.Versions)) / 2
				s.progress.copied(int64(share*float64(snap.Bytes)), snap.Bytes)
			}
			e := kv.Event{KV: v.KeyValue, Deleted: v.Deleted}
			e.KV.Key, e.KV.Value = bytes.Clone(v.Key), bytes.Clone(v.Value)
			events = append(events, e)
			return err
		},
	})
	if err == nil {
		err = s.addResponse(ctx, &kv.WatchResponse{Events: events, Revision: snap.Revision})
	}
	if err == nil {
		err = s.flush(ctx)
	}
	return err
}
