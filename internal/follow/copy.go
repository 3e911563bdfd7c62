package follow

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

const snapshotName = "the source's snapshot"

// copy replaces everything here by a snapshot of the source. cause is nil unless there are keys to
// keep. It opens the watch first, so that the source may compact meanwhile.
func (s *session) copy(ctx context.Context, head Head, cause error) error {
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
	if err := checkSound(ctx, s.link); err != nil {
		return err
	}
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
	if snap.Head().Revision < watched.Revision || watched.Cluster != head.Cluster {
		return diverged("its snapshot does not fit its watch")
	}
	if cause != nil && !errors.Is(cause, errDiverged) {
		switch err := s.checkCompacted(ctx, snap); {
		case errors.Is(err, errDiverged) && s.link.record.mayGiveUpKeys(head):
			cause = err
		case errors.Is(err, errDiverged):
			return s.keepKeys(ctx, err)
		case err != nil:
			return err
		}
	}
	if cause == nil {
		err = s.replace(ctx, s.claim(wire.ModeCopying, head), wire.ModeFollowing, snap.parts(ctx))
	} else {
		err = s.switchTo(ctx, snap, head, cause)
	}
	if err == nil {
		s.verified, s.inDoubt, s.unconfirmed = verifiedKeys{all: true}, false, false
		if s.sharesUsers(s.link.record) {
			s.link.notePasswords(&snap.Summary)
		}
		s.cfg.Log.Info("copied the source", "revision", int64(snap.Summary.Revision),
			"bytes", snap.Summary.Bytes, "took", s.since(began))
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

// checkSnapshot verifies a whole snapshot of the source.
func (s *session) checkSnapshot(ctx context.Context, file io.ReadSeeker) (*snapshot, error) {
	snap, err := readSnapshot(ctx, file, s.position)
	head := snap.Head()
	if s.needs = head.Bytes; err == nil {
		err = s.checkRoom(ctx, s.needs)
	}
	if err != nil || head.Floor <= kv.FirstRevision || head.Floor < head.Revision {
		return snap, err
	}
	// If compactions keep overtaking a Miruvor's snapshot, that claims to be compacted at the next
	// revision, whose changes it lacks. The source has no such compaction.
	switch _, err = s.link.Head(ctx, head.Floor-1); {
	case err == nil:
		err = errors.New("compactions or a huge delete have left the source's snapshot no history")
	case errors.Is(err, kv.ErrCompacted):
		_, err = s.link.Head(ctx, head.Revision)
	}
	return snap, err
}

// switchTo replaces the keys by a snapshot. They stay until the shard has all of that, and a file
// has them.
func (s *session) switchTo(ctx context.Context, snap *snapshot, head Head, cause error) error {
	if err := s.awaitJoins(ctx, head, cause); err != nil {
		return err
	}
	count, err := s.stageSnapshot(ctx, snap)
	if err != nil {
		return fmt.Errorf("%s; store the new copy: %w", cause.Error(), err)
	}
	why, keep := cause.Error(), KeepRecent
	switch {
	case s.link.record.isReplacedOnPurpose(head):
		keep = KeepReplaced
	case errors.Is(cause, errDiverged):
		keep = KeepAlways
	}
	name, err := s.cfg.Save(ctx, keep)
	if err != nil {
		return fmt.Errorf("%s; save the keys before starting over: %w", why, err)
	}
	next := s.claim(wire.ModeCopying, head)
	next.StartedOver, next.Staged = why+"; the earlier keys are in "+name, count
	return s.replaceByStaged(ctx, next)
}

// isReplacedOnPurpose reports whether the primary has restored or rewound a tied tenant. Then a
// command has given up the keys that are here. Those of an old primary, which has no source's ID
// yet, or of a cluster that starts over, may have writes that the source has lost.
func (r *record) isReplacedOnPurpose(head Head) bool {
	return r.Tied && r.Cluster != 0 && head.Cluster != r.Cluster && !r.StartOver
}

// replace deletes all keys by the record next, replays a snapshot, and then sets a mode.
func (s *session) replace(ctx context.Context, next record, then wire.Mode, all parts) error {
	next.Generation = next.Epoch + 1
	var err error
	if s.link.record, s.position, err = s.setTwice(ctx, next); err != nil {
		return err
	}
	s.floor = kv.FirstRevision
	s.report(taskReplay, nil)
	var floor kv.Revision
	err = all(func(p *part) error {
		floor = p.Floor
		s.progress.copied((p.Bytes+p.Done)/2, p.Bytes)
		return s.restore(ctx, p)
	})
	if err != nil {
		return err
	}
	return s.finishCopy(ctx, floor, then)
}

// restore replays a part of a snapshot.
func (s *session) restore(ctx context.Context, p *part) error {
	switch {
	case p.Users != nil:
		return s.restoreUsers(ctx, p.Users)
	case p.Leases != nil:
		return s.each(len(p.Leases), func(i int) error {
			id, ttl := p.Leases[i][0], p.Leases[i][1]
			return s.link.grant(ctx, kv.Lease{ID: kv.LeaseID(id), Granted: ttl})
		})
	}
	s.batch = *p.batch()
	return s.flush(ctx)
}

// finishCopy compacts what the source has, and leaves the mode of copying.
func (s *session) finishCopy(ctx context.Context, floor kv.Revision, then wire.Mode) error {
	err := s.compact(ctx, floor)
	if err == nil {
		next := *s.link.record
		next.Mode, next.Staged = then, 0
		s.link.record, _, err = s.set(ctx, next)
	}
	return err
}

// restoreUsers returns once the users are in force on all nodes: those of the source's catalog, or
// else a snapshot's.
func (s *session) restoreUsers(ctx context.Context, tables *auth.Tables) error {
	if !s.sharesUsers(s.link.record) {
		return nil
	}
	began := s.cfg.Runtime.Now()
	own, err := s.readUsers(ctx)
	if err == nil {
		err = s.link.mirrorCatalog(ctx, own)
	}
	switch {
	case !errors.Is(err, errNoCatalog):
	case s.hasTenants(): // a snapshot lacks their users
		return nil
	default:
		if _, err = s.link.admitUsers(ctx, own, tables); err == nil {
			err = own.replace(ctx, tables)
		}
	}
	if errors.Is(err, errSourceOpen) { // the keys follow all the same, and mirrorUsers reports it
		return nil
	}
	if err != nil {
		return err
	}
	if s.keepContact(began); tables.Enabled {
		s.cfg.Runtime.Sleep(ctx, auth.ViewTTL)
	}
	return nil
}
