package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// leaseMirror has the leases of this cluster. A lease is true if the source has listed it in the
// last poll, or a key has been attached to it since.
type leaseMirror map[kv.LeaseID]bool

// endedTTL is the time to live of a lease that has ended before the source was asked for it. It
// counts only if a forced promotion comes before the deletion of its keys.
const endedTTL = 60

func (s *session) loadLeases(ctx context.Context) error {
	own, err := s.Node.Leases(ctx)
	s.leases = make(leaseMirror, len(own.IDs))
	for _, id := range own.IDs {
		s.leases[id] = true
	}
	return err
}

// grantUsed grants those leases that are missing here.
func (s *session) grantUsed(ctx context.Context, ids []kv.LeaseID) error {
	var missing []kv.LeaseID
	for _, id := range ids {
		if _, known := s.leases[id]; !known {
			missing = append(missing, id)
		}
		s.leases[id] = true
	}
	return s.each(len(missing), func(i int) error {
		lease, err := s.link.LeaseTimeToLive(ctx, missing[i], false)
		if errors.Is(err, kv.ErrLeaseNotFound) {
			lease, err = kv.Lease{ID: missing[i], Granted: endedTTL}, nil
		}
		if err != nil {
			return err
		}
		return s.link.grant(ctx, lease)
	})
}

// grantListed grants the source's leases, and returns the other leases of this cluster.
func (s *session) grantListed(ctx context.Context) (ended []kv.LeaseID, _ error) {
	listed, err := s.link.Leases(ctx)
	if err != nil {
		return nil, err
	}
	for id := range s.leases {
		if _, found := slices.BinarySearch(listed.IDs, id); !found {
			s.leases[id], ended = false, append(ended, id)
		}
	}
	slices.Sort(ended)
	return ended, s.grantUsed(ctx, listed.IDs)
}

// revokeEnded revokes leases from grantListed, after the deletion of their keys is replayed. One
// that has got a key meanwhile may be a new lease with the same ID, and waits for the next poll.
func (s *session) revokeEnded(ctx context.Context, ended []kv.LeaseID) error {
	ended = slices.DeleteFunc(ended, func(id kv.LeaseID) bool { return s.leases[id] })
	for _, id := range ended {
		delete(s.leases, id)
	}
	return s.each(len(ended), func(i int) error { return s.link.revoke(ctx, ended[i]) })
}

// grant grants a lease of the source here.
func (l link) grant(ctx context.Context, lease kv.Lease) error {
	return l.mirror(ctx, wire.Lease{Op: wire.LeaseGrant, ID: lease.ID, TTL: lease.Granted})
}

// revoke removes a lease here, and leaves its keys alone.
func (l link) revoke(ctx context.Context, id kv.LeaseID) error {
	return l.mirror(ctx, wire.Lease{Op: wire.LeaseRevoke, ID: id})
}

func (l link) mirror(ctx context.Context, req wire.Lease) error {
	req.Epoch = l.record.Epoch
	switch err := l.store.MirrorLease(ctx, req); {
	case err == nil, errors.Is(err, kv.ErrLeaseExists), errors.Is(err, kv.ErrLeaseNotFound):
		return nil
	case errors.Is(err, kv.ErrFenced):
		return errSuperseded
	default:
		return fmt.Errorf("lease %d of the source: %w", int64(req.ID), err)
	}
}

// mendLeases grants those leases anew that have another time to live at the source. Polls miss a
// lease that is revoked and granted again under its ID.
func (l link) mendLeases(ctx context.Context, ids []kv.LeaseID) error {
	return l.store.each(len(ids), func(i int) error {
		theirs, err := l.LeaseTimeToLive(ctx, ids[i], false)
		own, ownErr := l.store.Node.LeaseTimeToLive(ctx, ids[i], false)
		switch err = cmp.Or(err, ownErr); {
		case errors.Is(err, kv.ErrLeaseNotFound):
			return nil
		case err != nil || own.Granted == max(theirs.Granted, kv.LeaseTTLMin):
			return err
		}
		if err := l.revoke(ctx, ids[i]); err != nil {
			return err
		}
		return l.grant(ctx, theirs)
	})
}

func (s *Store) each(n int, f func(i int) error) error { return sched.Each(s.cfg.Runtime, n, f) }
