package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// session replays the source for as long as one watch of it lasts, and this node leads.
type session struct {
	*driver
	link    link
	descent descent
	// history is the one that the source has told.
	history kv.History
	// ownsSource means that the session closes the client of its link.
	ownsSource bool
	// position is the last revision that is replayed, and floor the last compaction.
	position, floor kv.Revision
	batch           batch
	leases          leaseMirror
	verified        verifiedKeys
	polled          markedPoll
	times           sourceTimes
	// joined is the source's last catalog of which this cluster had all joins of users.
	joined *Contents
	// missedAfter is the position from which the session catches up, or 0 once it has.
	missedAfter kv.Revision
	// watch is nil once a response may have been dropped.
	watch Stream
	// unconfirmed means that the source has not shown the last change here since resume.
	unconfirmed bool
	// anywhere means that it replays a file, for which the node need not lead.
	anywhere bool
}

// runSession returns nil when the cluster is promoted, or has called a promotion off.
func (d *driver) runSession(ctx context.Context, r *record) error {
	if err := d.awaitRetry(ctx, r); err != nil {
		return err
	}
	s := &session{driver: d, link: link{store: d.Store, record: r}, floor: kv.FirstRevision}
	defer s.disconnect()
	head, err := s.connect(ctx)
	var work time.Duration
	if began := s.cfg.Runtime.Now(); err == nil {
		err = s.noteOversized(s.run(ctx, head), head)
		work = s.since(began)
	}
	s.planRetry(err, work)
	return err
}

func (s *session) run(ctx context.Context, head Head) error {
	r, err := s.link.record, s.checkSource(ctx, head)
	if err == nil {
		err = s.checkOversized(ctx, head)
	}
	if err == nil {
		err = s.learnDescent(ctx, head)
	}
	if err == nil && r.Session == 0 && r.Mode != wire.ModeCopying { // it has been a primary
		err = s.disarmNoSpace(ctx)
	}
	switch {
	case err != nil:
		return err
	case r.Mode == wire.ModeCopying:
		if err := s.copy(ctx, head, nil); err != nil {
			return err
		}
	default:
		err = s.resume(ctx, head)
	}
	if err == nil {
		err = s.follow(ctx)
	}
	for errors.Is(err, errDiverged) || errors.Is(err, kv.ErrCompacted) {
		if err := s.startOver(ctx, err); err != nil {
			return err
		}
		err = s.follow(ctx)
	}
	return err
}

// openWatch replaces the watch. A compaction takes no events from one that is open and current, so
// a session opens it early, and keeps it as long as it can.
func (s *session) openWatch(ctx context.Context, from kv.Revision) error {
	s.closeWatch()
	watch, err := s.link.Watch(ctx, from)
	if err == nil {
		s.watch = watch
	}
	return err
}

func (s *session) closeWatch() {
	if s.watch != nil {
		s.watch.Close()
		s.watch = nil
		s.loseContact()
	}
}

var errNotSuccessor = kv.Invalid("--follow does not name the cluster that has taken over")

// checkSource lifts old fences. A fenced cluster follows only the one that has fenced it, once that
// takes writes by itself: until then it passes them here, where they are refused.
func (s *session) checkSource(ctx context.Context, head Head) (err error) {
	switch r := s.link.record; {
	case r.Mode != wire.ModeFenced:
		if _, err = liftFences(ctx, s.link, r); errors.Is(err, errOtherFence) {
			return nil
		}
	case !r.Fence.isOf(head.Cluster) && !hasRaised(ctx, s.link, r.Fence):
		err = errNotSuccessor
	default:
		if _, err = s.link.Txn(ctx, probe); err != nil {
			return fmt.Errorf("the cluster of --follow is not promoted yet: %w", err)
		}
		err = s.checkSuccessor(ctx, s.link, r)
	}
	return err
}

// claim returns the record by which the session takes over from any other.
func (s *session) claim(mode wire.Mode, head Head) record {
	next := *s.link.record
	if next.Mode == wire.ModeFenced {
		next.Fence, next.ServedWith = 0, nil
	}
	next.Mode, next.Session = mode, s.cfg.Runtime.Random()
	next.Differs, next.StartOver, next.LacksTenant = false, false, false
	if s.history.ID != 0 || mode == wire.ModeCopying { // the previous release tells none
		s.setHistory(&next, s.history)
	}
	next.Source, next.Cluster = s.endpoints(&next), head.Cluster
	next.descent, next.Rival = s.descent, 0
	return next
}

// resume takes over, if the source still has the history that is here. It compares all keys if
// the source has another ID than before or has differed, and else their number and the first ones.
func (s *session) resume(ctx context.Context, head Head) (err error) {
	if s.position, err = s.push(ctx, s.link.record); err != nil {
		return err
	}
	if own := s.link.record.History; own.Differs(s.history) {
		return diverged("it has the history %v, and this %s has %v", s.history.ID, s.noun(), own.ID)
	}
	if s.link.record.LacksTenant {
		return errLacksTenant
	}
	s.unconfirmed = head.Cluster == s.link.record.Cluster && !s.link.record.Differs
	if err = s.compareKeys(ctx, !s.unconfirmed); errors.Is(err, kv.ErrFutureRevision) {
		err = diverged("it is at revision %d, this cluster at %d", int64(head.Revision),
			int64(s.position))
	}
	if err != nil {
		return err
	}
	// The watch repeats the last revision, which shows whether the source's is the same.
	if err := s.openWatch(ctx, s.position); err != nil {
		return err
	}
	r, position, err := s.set(ctx, s.claim(wire.ModeFollowing, head))
	if err != nil {
		return err
	}
	s.carryPasswords(ctx, r.Session)
	s.link.record, s.position = r, position
	return nil
}

// follow replays the source's changes until the cluster is promoted.
func (s *session) follow(ctx context.Context) error {
	s.times, s.missedAfter = sourceTimes{}, s.position
	err := s.loadLeases(ctx)
	for pollAt := s.cfg.Runtime.Now(); err == nil; {
		r := s.link.record
		switch began := s.cfg.Runtime.Now(); {
		case r.state() == kv.Promoting:
			if err = s.promote(ctx); err == nil {
				return nil
			}
		case began.Before(pollAt) && s.inDoubt:
			err = s.verifyPage(ctx)
		case began.Before(pollAt):
			err = s.receive(ctx, stepPause)
		default:
			err = s.polled.run(s.Store, r, func() error { return s.poll(ctx) })
			pollAt = began.Add(min(pollPause+pollShare*s.since(began), stallMax))
		}
		if errors.Is(err, errSuperseded) && s.watch != nil {
			err = s.rejoin(ctx, r)
		}
	}
	return err
}

// rejoin lets the session go on after a step under a record has failed, if the cause is a
// promotion that was asked for or called off. Otherwise it returns errSuperseded.
func (s *session) rejoin(ctx context.Context, under *record) error {
	if r, err := s.read(ctx); err != nil || r.Epoch == under.Epoch || !r.forwards() {
		return cmp.Or(err, errSuperseded)
	}
	if err := s.keepUp(ctx); err != nil {
		return err
	}
	return s.loadLeases(ctx)
}

// poll mirrors what makes no events.
func (s *session) poll(ctx context.Context) error {
	if err := s.reconcile(ctx); err != nil {
		return err
	}
	if err := s.mirrorTimes(ctx); err != nil {
		return err
	}
	s.retries = retries{}
	_, err := liftFences(ctx, s.link, s.link.record)
	s.report(taskReplay, err)
	if overtaken := errors.Is(err, errOtherFence); err == nil || overtaken {
		return s.publish(ctx, overtaken)
	}
	return nil
}

// publish tells all nodes whether another follower has fenced the source, and whether a tenant is
// over its quota or moves.
func (s *session) publish(ctx context.Context, overtaken bool) error {
	moves, err := s.link.sourceMoves(ctx)
	if err != nil {
		return err
	}
	st, err := s.storage(ctx)
	next, full := *s.link.record, st.Bytes > st.QuotaBytes
	if err != nil || next.Overtaken == overtaken && next.Full == full && next.Moves == moves &&
		!next.Lifting {
		return err
	}
	next.Overtaken, next.Full, next.Moves, next.Lifting = overtaken, full, moves, false
	if _, err := s.write(ctx, next); err != nil {
		return err
	}
	return s.keepUp(ctx)
}

// reconcile gets all keys, leases and compactions that the source had at the call.
func (s *session) reconcile(ctx context.Context) error {
	ended, err := s.grantListed(ctx)
	if err == nil {
		err = s.reachHead(ctx)
	}
	if err == nil {
		err = s.revokeEnded(ctx, ended)
	}
	if err == nil && !s.inDoubt { // a start-over would save the history
		err = s.mirrorFloor(ctx)
	}
	return err
}

const (
	// stallMax is how long a watch may deliver nothing although the source is ahead.
	stallMax = 10 * time.Second
	// stallDoublings is how often that doubles, for a revision that takes long to arrive.
	stallDoublings = 6
)

// reachHead replays up to the source's current revision.
func (s *session) reachHead(ctx context.Context) error {
	rev, err := s.link.head(ctx, 0)
	if err != nil {
		return err
	}
	for advancedAt := s.cfg.Runtime.Now(); s.position < rev; {
		before := s.position
		switch err := s.receive(ctx, 2*holdStep); {
		case err != nil:
			return err
		case s.position > before:
			advancedAt = s.cfg.Runtime.Now()
		case s.since(advancedAt) > stallMax<<s.retries.stalls:
			s.retries.stalls = min(s.retries.stalls+1, stallDoublings)
			return fmt.Errorf("the source is at revision %d, but its watch stays at %d", int64(rev),
				int64(s.position))
		}
	}
	return nil
}

// receive replays the next response, and those that are queued behind it.
func (s *session) receive(ctx context.Context, wait time.Duration) (failure error) {
	defer func() {
		if failure != nil {
			s.closeWatch()
		}
	}()
	for before := s.position; s.position == before; wait = 0 {
		resp, err := s.watch.Next(wait)
		if err != nil {
			return errors.Join(err, s.flush(ctx))
		}
		if resp.Revision == 0 {
			if wait > 0 && (wait < stepPause || !s.link.record.Tied) { // most tenants are idle
				s.watch.Progress()
			}
			break
		}
		if err := s.checkResponse(ctx, &resp); err != nil {
			return err
		}
		if err := s.awaitClaims(ctx, resp.Events); err != nil {
			return err
		}
		if err := s.addResponse(ctx, &resp); err != nil {
			return err
		}
	}
	return s.flush(ctx)
}

// keepUp takes note of a promotion that was asked for or called off. It returns errSuperseded if
// the session is over.
func (s *session) keepUp(ctx context.Context) error {
	r, err := s.current(ctx)
	switch {
	case err != nil:
	case !s.leads() && !s.anywhere || r.Session != s.link.record.Session || s.isOverdue(r):
		err = errSuperseded
	case r.Epoch != s.link.record.Epoch:
		s.link.record = r
		_, err = s.push(ctx, r)
	}
	return errors.Join(err, ctx.Err())
}

// mirrorFloor compacts as far as the source has.
func (s *session) mirrorFloor(ctx context.Context) error {
	floor, err := s.link.oldestIn(ctx, s.floor, s.position)
	if err != nil {
		return err
	}
	return s.compact(ctx, floor)
}

// oldestIn returns the first revision from low on that the source has not compacted, at most high.
// No call of etcd tells that, so it bisects.
func (l link) oldestIn(ctx context.Context, low, high kv.Revision) (kv.Revision, error) {
	for at := low; low < high; at = low + (high-low)/2 {
		switch _, err := l.Head(ctx, at); {
		case errors.Is(err, kv.ErrCompacted):
			low = at + 1
		case err != nil:
			return 0, err
		default:
			high = at
		}
	}
	return low, nil
}

func (s *session) compact(ctx context.Context, floor kv.Revision) error {
	if floor <= s.floor {
		return nil
	}
	if _, err := s.Node.Compact(ctx, floor); err != nil && !errors.Is(err, kv.ErrCompacted) {
		return err
	}
	s.floor = floor
	return nil
}
