package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/sched"
)

// leaseCopier copies leases, and keeps the copies alive as long as the source has the
// leases. Its methods are safe for concurrent use.
type leaseCopier struct {
	source *source
	store  kv.Store
	*retrier
	// all includes leases without keys; follow says that the watch will delete the keys
	// of leases that end.
	all, follow bool

	mu     sync.Mutex
	leases map[kv.LeaseID]*copiedLease
	// polls counts the listings of the source's leases that have started.
	polls uint64
	// lost is set when a copied lease expires early, deleting its keys.
	lost bool
	// granted counts the copied leases.
	granted int64
}

// copiedLease is a lease of the source that the target has as well.
type copiedLease struct {
	ttl int64
	due time.Time
	// poll is the value of polls when the lease was copied: only a later list can show
	// that it has ended.
	poll uint64
	// gone is the revision at which the source no longer had the lease, 0 if it still
	// has it.
	gone kv.Revision
}

func newLeaseCopier(o *Options, s *source, p *retrier) *leaseCopier {
	return &leaseCopier{
		source: s, store: o.To, retrier: p, all: len(o.Prefix) == 0 && !s.implied,
		follow: o.Follow, leases: map[kv.LeaseID]*copiedLease{},
	}
}

const (
	// renewInterval is the time between two checks for leases to renew.
	renewInterval = 250 * time.Millisecond
	// pollInterval is the time between two lists of the source's leases.
	pollInterval = 2 * time.Second
)

// run keeps leases alive until ctx ends.
func (k *leaseCopier) run(ctx context.Context) {
	var polled time.Time
	for ok := true; ok; ok = (sched.RealTime{}).Sleep(ctx, renewInterval) {
		k.renew(ctx, time.Now())
		if time.Since(polled) >= pollInterval {
			polled = time.Now()
			if err := k.poll(ctx); err != nil && ctx.Err() == nil {
				k.logger.Warn("can't read the leases of the source; trying again", "error", err)
			}
		}
	}
}

// renew renews the leases that are due at now.
func (k *leaseCopier) renew(ctx context.Context, now time.Time) {
	k.mu.Lock()
	var due []kv.LeaseID
	for id, h := range k.leases {
		if !h.due.After(now) && (h.gone == 0 || k.follow) {
			due = append(due, id)
		}
	}
	k.mu.Unlock()
	_ = each(due, func(id kv.LeaseID) error {
		err := k.Once(ctx, func(ctx context.Context) error {
			_, err := k.store.LeaseKeepAlive(ctx, id)
			return err
		})
		k.renewed(id, err)
		return nil
	})
}

func (k *leaseCopier) renewed(id kv.LeaseID, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	h := k.leases[id]
	switch {
	case h == nil:
	case errors.Is(err, kv.ErrLeaseNotFound):
		k.lose(id)
	case err == nil:
		h.due = time.Now().Add(dueAfter(h.ttl))
	default:
		k.logger.Debug("keep-alive", "lease", int64(id), "error", err)
	}
}

// lose records that a copy has ended. k.mu is held.
func (k *leaseCopier) lose(id kv.LeaseID) {
	h := k.leases[id]
	delete(k.leases, id)
	if h != nil && h.gone == 0 {
		k.lost = true
	}
}

// dueAfter returns the time until a lease is renewed: a third of its time to live.
func dueAfter(ttl int64) time.Duration {
	return time.Duration(min(ttl, 3*3600)) * time.Second / 3
}

// poll copies the source's new leases, and marks those that have ended.
func (k *leaseCopier) poll(ctx context.Context) error {
	k.mu.Lock()
	k.polls++
	began := k.polls
	k.mu.Unlock()
	ids, at, err := k.source.leases(ctx)
	if err != nil {
		return err
	}
	there := make(map[kv.LeaseID]bool, len(ids))
	for _, id := range ids {
		there[id] = true
	}
	k.mu.Lock()
	for id, h := range k.leases {
		switch {
		case there[id]:
			h.gone = 0
		case h.gone == 0 && h.poll < began:
			h.gone = at
		}
	}
	k.mu.Unlock()
	if !k.all {
		return nil
	}
	return k.copy(ctx, ids)
}

// revokeEnded revokes the copies of leases that the source no longer has, once the
// target has all changes up to position, and so no keys of them. It is called between
// two writes of keys.
func (k *leaseCopier) revokeEnded(ctx context.Context, position kv.Revision) error {
	k.mu.Lock()
	var ended []kv.LeaseID
	for id, h := range k.leases {
		if h.gone != 0 && h.gone <= position {
			ended = append(ended, id)
		}
	}
	k.mu.Unlock()
	return each(ended, func(id kv.LeaseID) error { return k.end(ctx, id) })
}

// end revokes the copy of a lease, unless the source has a new lease with that ID.
func (k *leaseCopier) end(ctx context.Context, id kv.LeaseID) error {
	ttl, err := k.source.granted(ctx, id)
	if err != nil {
		return err
	}
	if ttl == 0 {
		err = k.retry(ctx, fmt.Sprintf("revoke lease %d", id),
			func(ctx context.Context) error {
				_, err := k.store.LeaseRevoke(ctx, id)
				return err
			})
		if err != nil && !errors.Is(err, kv.ErrLeaseNotFound) {
			return err
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if h := k.leases[id]; h != nil && ttl != 0 {
		h.gone = 0
	} else {
		delete(k.leases, id)
	}
	return nil
}

// copy grants the leases with these ids that are not copied yet.
func (k *leaseCopier) copy(ctx context.Context, ids []kv.LeaseID) error {
	k.mu.Lock()
	var missing []kv.LeaseID
	for _, id := range ids {
		if k.leases[id] == nil {
			missing = append(missing, id)
		}
	}
	k.mu.Unlock()
	return each(missing, func(id kv.LeaseID) error { return k.grant(ctx, id) })
}

// grant copies a lease. If the source's has ended, it grants none if the deletions of
// the keys will follow, and otherwise one with the shortest time to live.
func (k *leaseCopier) grant(ctx context.Context, id kv.LeaseID) error {
	k.mu.Lock()
	h := &copiedLease{poll: k.polls}
	k.mu.Unlock()
	var err error
	if h.ttl, err = k.source.granted(ctx, id); err != nil {
		return err
	}
	ended := h.ttl == 0
	if ended && k.follow {
		return nil
	}
	if ended {
		h.ttl = kv.LeaseTTLMin
	}
	err = k.retry(ctx, fmt.Sprintf("grant lease %d", id), func(ctx context.Context) error {
		_, err := k.store.LeaseGrant(ctx, kv.LeaseGrantRequest{ID: id, TTL: h.ttl})
		return err
	})
	if err != nil && !errors.Is(err, kv.ErrLeaseExists) {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if !ended && k.leases[id] == nil {
		k.leases[id] = h
		k.granted++
	}
	return nil
}

// usable returns the lease if keys in the target can be attached to it, otherwise 0.
func (k *leaseCopier) usable(id kv.LeaseID) kv.LeaseID {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.follow && k.leases[id] == nil {
		return 0
	}
	return id
}

// forget treats leases as not copied, after the target did not know one of them.
func (k *leaseCopier) forget(ids []kv.LeaseID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, id := range ids {
		k.lose(id)
	}
}

// takeLost reports whether keys were lost since its last call.
func (k *leaseCopier) takeLost() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	lost := k.lost
	k.lost = false
	return lost
}

// adopt takes over the existing copies. It reports whether the target still has all
// keys that the import had copied at position. If a lease of the source is missing, it
// is either new, or its copy has expired without an import, and its keys were deleted.
func (k *leaseCopier) adopt(ctx context.Context, position kv.Revision) (intact bool, err error) {
	ids, _, err := k.source.leases(ctx)
	if err != nil {
		return false, err
	}
	var list kv.LeaseList
	err = k.retry(ctx, "leases of the target", func(ctx context.Context) (err error) {
		list, err = k.store.Leases(ctx)
		return err
	})
	if err != nil {
		return false, err
	}
	slices.Sort(ids)
	slices.Sort(list.IDs)
	var copied, missing []kv.LeaseID
	for _, id := range ids {
		if _, there := slices.BinarySearch(list.IDs, id); there {
			copied = append(copied, id)
		} else {
			missing = append(missing, id)
		}
	}
	if err := k.copy(ctx, copied); err != nil {
		return false, err
	}
	for _, id := range missing {
		if held, err := k.source.heldKeys(ctx, id, position); err != nil || held {
			return false, err
		}
	}
	return true, nil
}

// renewAll renews all copies, so that they have their full time at the end of the import.
func (k *leaseCopier) renewAll(ctx context.Context) {
	k.mu.Lock()
	for _, h := range k.leases {
		h.due = time.Time{}
	}
	k.mu.Unlock()
	k.renew(ctx, time.Now())
}

// ids returns the leases that have a copy.
func (k *leaseCopier) ids() []kv.LeaseID {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Keys(k.leases))
}

// count returns the number of copied leases.
func (k *leaseCopier) count() int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.granted
}

// leasesOf returns the leases that ops attach keys to.
func leasesOf(ops []kv.Op) []kv.LeaseID {
	found := map[kv.LeaseID]bool{}
	for _, op := range ops {
		if op.Put != nil && op.Put.Lease != 0 {
			found[op.Put.Lease] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// each calls do for every ID, some in parallel, and returns one of the errors.
func each(ids []kv.LeaseID, do func(kv.LeaseID) error) error {
	return sched.Each(sched.RealTime{}, len(ids), func(i int) error { return do(ids[i]) })
}
