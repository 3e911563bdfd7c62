package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// startOver copies the source again if that has only compacted, or if the operator has asked for
// it. Otherwise it keeps the keys (invariant 8).
func (s *session) startOver(ctx context.Context, cause error) error {
	r := s.link.record
	isCompacted := !errors.Is(cause, errDiverged)
	if isCompacted {
		cause = fmt.Errorf("the source has compacted past revision %d", int64(s.position))
	}
	if r.state() == kv.Promoting {
		_, err := s.write(ctx, r.calledOff(cause.Error()))
		return cmp.Or(err, errSuperseded)
	}
	head, err := s.link.Head(ctx, 0)
	if err != nil {
		return err
	}
	if isCompacted && (r.Differs || !s.isSameSource(head)) {
		cause = diverged("%v", cause)
	}
	if errors.Is(cause, errDiverged) && !r.mayGiveUpKeys(head) {
		return s.keepKeys(ctx, cause)
	}
	if err := s.checkLastSize(ctx); err != nil {
		return err
	}
	s.cfg.Log.Warn("starting over with a new copy of the source", "reason", cause, event.Promotion)
	return s.copy(ctx, head, cause)
}

// knowsHistory reports whether an identity proves that the source has the history that is here. The
// cluster has checked that for a tied tenant.
func (s *session) knowsHistory() bool {
	r := s.link.record
	return r.Tied || r.History.ID != 0 && r.History.ID == s.history.ID
}

// isSameSource reports whether nothing shows that the source was replaced. A tenant gets another
// cluster ID when it is restored.
func (s *session) isSameSource(head Head) bool {
	return head.Cluster == s.link.record.Cluster || s.tenant == nil && s.knowsHistory()
}

// mayGiveUpKeys reports whether a command has asked for the source's history in place of the one
// here: a start-over, the return of an old primary as a standby, or a tenant's restore in the
// primary.
func (r *record) mayGiveUpKeys(head Head) bool {
	return r.StartOver || r.Mode == wire.ModeFenced || r.Tied && head.Cluster != r.Cluster
}

// keepKeys records that the source has another history, and returns the problem for the status.
// From then on no request passes to the source, until a session finds all keys equal again.
func (s *session) keepKeys(ctx context.Context, cause error) error {
	if next := *s.link.record; !next.Differs {
		next.Differs = true
		if _, err := s.write(ctx, next); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s. %s", cause.Error(), s.adviceOnOtherHistory())
}

var errLacksTenant = diverged("it lacks a tenant that nobody has deleted")

// keepTenants ends the session, and makes the next ones keep all that is here.
func (l link) keepTenants(ctx context.Context) error {
	r, err := l.store.read(ctx)
	if err == nil && r.forwards() && r.Generation == l.record.Generation && !r.LacksTenant {
		next := r.calledOff(errLacksTenant.Error())
		next.Differs, next.LacksTenant, next.Session = true, true, 0
		_, err = l.store.write(ctx, next)
	}
	return cmp.Or(err, errLacksTenant)
}

func (s *Store) adviceOnOtherHistory() string {
	return fmt.Sprintf("This %s keeps its keys. To serve them, stop the source and run %s "+
		"--force. To save them to a file and copy the source, run %[2]s --start-over",
		s.noun(), s.promoteCommand())
}

// askToStartOver lets a follower, and its tenants, give up their keys for the source's.
func (s *Store) askToStartOver(ctx context.Context, r *record) error {
	// Tenants don't reach a source that their cluster refuses, so they have not compared yet.
	isOther := r.Differs
	asked, err := s.eachTenant(ctx, isInCatalog, func(t *Store) (bool, error) {
		return t.recordStartOver(ctx, isOther)
	})
	if err != nil {
		return err
	}
	own, err := s.recordStartOver(ctx, false)
	if err == nil && !own && len(asked) == 0 {
		return kv.Invalid("the %s has not found another history at its source, so it need not "+
			"start over; see %s", s.noun(), s.statusCommand())
	}
	return err
}

// recordStartOver reports whether it has set record.StartOver. Without always, it does that only
// where the keys differ.
func (s *Store) recordStartOver(ctx context.Context, always bool) (bool, error) {
	for {
		r, err := s.read(ctx)
		if err != nil || !r.forwards() || !r.Differs && !always {
			return false, err
		}
		if r.StartOver { // another record would end the session that copies
			return true, nil
		}
		next := *r
		next.StartOver, next.Session = true, 0
		if _, err := s.write(ctx, next); !errors.Is(err, errSuperseded) {
			return err == nil, err
		}
	}
}
