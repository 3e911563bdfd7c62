package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// EachLease visits the leases of a store, in stored order. attached are the leases of keys that
// were read before. If one of them has ended meanwhile, it gets the shortest time to
// live: after a restore it ends at once and deletes its keys, as in the store.
func EachLease(
	ctx context.Context, store kv.Store, attached map[kv.LeaseID]bool,
	visit func(*kv.Lease) error,
) error {
	var list kv.LeaseList
	err := Persist(ctx, func() (err error) {
		list, err = store.Leases(ctx)
		return err
	})
	if err != nil {
		return fmt.Errorf("backup: leases: %w", err)
	}
	r := leaseReader{store, maps.Clone(attached)}
	for _, id := range list.IDs {
		if !r.attached[id] {
			r.attached[id] = false // a listed lease without keys
		}
	}
	return r.each(ctx, visit)
}

func (r *leaseReader) each(ctx context.Context, visit func(*kv.Lease) error) error {
	ids := slices.SortedFunc(maps.Keys(r.attached), kv.LeaseID.CompareStored)
	for some := range slices.Chunk(ids, leaseConcurrency) {
		found, err := r.ask(ctx, some)
		if err != nil {
			return err
		}
		for i := range found {
			if found[i].ID == 0 {
				continue
			}
			if err := visit(&found[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// leaseConcurrency is the number of leases that are requested in parallel.
const leaseConcurrency = 32

type leaseReader struct {
	store kv.Store
	// attached has all leases, and says whether they have keys.
	attached map[kv.LeaseID]bool
}

// ask returns the records of some leases; those to leave out have no ID.
func (r *leaseReader) ask(ctx context.Context, ids []kv.LeaseID) ([]kv.Lease, error) {
	found, errs := make([]kv.Lease, len(ids)), make([]error, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { found[i], errs[i] = r.lease(ctx, id) })
	}
	asking.Wait()
	return found, errors.Join(errs...)
}

func (r *leaseReader) lease(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	var l kv.Lease
	err := Persist(ctx, func() (err error) {
		l, err = r.store.LeaseTimeToLive(ctx, id, false)
		return err
	})
	switch {
	case errors.Is(err, kv.ErrLeaseNotFound) && !r.attached[id]:
		return kv.Lease{}, nil
	case errors.Is(err, kv.ErrLeaseNotFound):
		l = kv.Lease{ID: id}
	case err != nil:
		return l, fmt.Errorf("backup: lease %d: %w", id, err)
	}
	l.Granted = max(l.Granted, kv.LeaseTTLMin)
	l.TTL = min(max(l.TTL, 0), l.Granted)
	return l, nil
}
