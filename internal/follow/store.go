package follow

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/meter"
)

// Store is a node or a tenant as its clients see it. In a follower it passes writes and calls about
// leases to the source, and lets reads wait for the source's revision. In a primary it costs a
// request a few atomic loads. Its methods are safe for concurrent use.
type Store struct {
	Node
	cfg Config
	// known is the latest record that the node has read, nil before the first.
	known atomic.Pointer[record]
	// quietAt is a time at which no promotion was under way, nil if the node knows none.
	quietAt atomic.Pointer[time.Time]
	setting setting

	// tenant is nil for a cluster.
	tenant *tenant
	// awake has as keys the Stores of a cluster's tenants that are in Run.
	awake sync.Map

	clients clients
	// sourceID is the cluster ID in the source's last answer.
	sourceID atomic.Uint64
	// usersListedIn is the last session in which this node has listed the source's users.
	usersListedIn atomic.Uint64
	// passwords is nil until this node has mirrored those of a snapshot.
	passwords atomic.Pointer[passwordsRead]
	// refused is nil until a snapshot has led to errSourceOpen.
	refused atomic.Pointer[passwordsRead]

	// catalog is the source's last, which has no contents if the source tells none. mirroredAt is
	// the last time at which this cluster had the same tenants.
	catalog    atomic.Pointer[Catalog]
	mirroredAt atomic.Pointer[time.Time]
	marks      atomic.Pointer[marks]
	standbys   standbys
	// joinedAt is when this node last mirrored a user's join of a tenant, or nil.
	joinedAt atomic.Pointer[time.Time]

	streams   streams
	forwarded forwarded
	renewals  renewals
	progress  progress
}

// New returns the Store of a tenant. The caller then calls Run, or ModeChanged for a TenantNode.
func New(n Node, cfg Config) *Store {
	s := &Store{Node: n, cfg: cfg}
	if t, ok := n.(TenantNode); ok && t.Shard() != kv.DefaultTenant {
		s.tenant = &tenant{TenantNode: t}
	}
	return s
}

// Range implements kv.Store. A fenced cluster refuses to read the current keys, since the cluster
// that has taken over may have changed them.
func (s *Store) Range(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	if asksLineage(&req) {
		return s.tellLineage(ctx)
	}
	if asksTimes(&req) {
		return s.tellTimes(ctx, req.Start)
	}
	if req.Serializable {
		return s.rangeLocal(ctx, req)
	}
	return route(ctx, s, func(r *record) (kv.RangeResponse, error) {
		if r.Mode == wire.ModeFenced && req.Revision == 0 && !req.CountOnly {
			return kv.RangeResponse{}, kv.ErrFenced
		}
		return s.Node.Range(ctx, req)
	}, func(l link) (resp kv.RangeResponse, err error) {
		at := max(req.Revision, 0)
		if req.Hold { // it may outlast a compaction
			at = 0
		}
		head, err := l.catchUpFor(ctx, req.Range, at)
		if err != nil {
			return resp, err
		}
		if resp, err = s.Node.Range(ctx, req); err == nil && at > 0 {
			resp.Revision = max(head, at) // by a later one, the source may have compacted at
		}
		return resp, l.confirm(ctx, err)
	})
}

// rangeLocal needs neither the source nor a leader. But as with etcd, a client that uses one node
// reads its own writes.
func (s *Store) rangeLocal(ctx context.Context, req kv.RangeRequest) (kv.RangeResponse, error) {
	written := s.forwarded.last.Get()
	resp, err := s.Node.Range(ctx, req)
	if written > 0 && resp.Revision < written {
		req.Serializable = false
		if _, late := s.await(ctx, written); late == nil {
			resp, err = s.Node.Range(ctx, req)
		}
		if ctx.Err() == nil && resp.Revision < written {
			s.forwarded.last.Forget(written)
		}
	}
	mode, epoch := s.Mode()
	if mode == wire.ModeCopying || epoch == 0 && s.isNew(mode, epoch) || s.isRaising() {
		return kv.RangeResponse{}, s.errCopying()
	}
	return resp, err
}

// Txn implements kv.Store.
func (s *Store) Txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if s.cfg.ReadOnly && !mvcc.ReadOnly(&req) {
		return kv.TxnResponse{}, kv.ErrReadOnly
	}
	return route(ctx, s, func(r *record) (kv.TxnResponse, error) {
		if r.Mode == wire.ModeFenced {
			return kv.TxnResponse{}, kv.ErrFenced
		}
		return s.Node.Txn(ctx, req)
	}, func(l link) (kv.TxnResponse, error) { return l.txn(ctx, req) })
}

func (l link) txn(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	if err := cmp.Or(l.store.cfg.Limits.CheckTxn(&req), l.store.checkRoute(ctx, &req)); err != nil {
		return kv.TxnResponse{}, err
	}
	if l.record.Full && req.Puts() {
		return kv.TxnResponse{}, errOverQuota
	}
	if comparesTombstone(kv.Op{Txn: &req}) {
		return kv.TxnResponse{}, kv.Invalid("a follower can't undo a deletion, since its source " +
			"can't be asked to protect later writes; undo it there, or after the promotion")
	}
	resp, err := l.txnWithinRate(ctx, req)
	switch {
	case mvcc.ReadOnly(&req):
		err = l.confirm(ctx, err)
	case err == nil && resp.Wrote():
		l.store.forwarded.add(resp.Revision)
	}
	return resp, err
}

// txnWithinRate counts a transaction against its caller's rate of bytes. One that route repeats
// counts once.
func (l link) txnWithinRate(ctx context.Context, req kv.TxnRequest) (kv.TxnResponse, error) {
	account, bytes := admission.AccountOf(ctx), int64(req.Size())
	if err := account.AwaitBytes(ctx, bytes); err != nil {
		return kv.TxnResponse{}, err
	}
	resp, err := l.Txn(ctx, req)
	if err == nil {
		account.ChargeBytes(meter.OfTxn(&req, &resp, nil).ResponseBytes)
	} else if errors.Is(err, kv.ErrFenced) || kv.IsUnanswered(err) {
		account.ChargeBytes(-bytes)
	}
	return resp, err
}

func comparesTombstone(op kv.Op) bool {
	return op.Txn != nil && (slices.ContainsFunc(op.Txn.Success, comparesTombstone) ||
		slices.ContainsFunc(op.Txn.Failure, comparesTombstone) ||
		slices.ContainsFunc(op.Txn.Compares, func(c kv.Compare) bool { return c.Tombstone }))
}

// Compact implements kv.Store. A follower first replays what the source is to forget.
func (s *Store) Compact(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	if s.cfg.ReadOnly {
		return 0, kv.ErrReadOnly
	}
	return route(ctx, s, func(*record) (kv.Revision, error) {
		return s.Node.Compact(ctx, rev)
	}, func(l link) (current kv.Revision, err error) {
		if _, err = l.catchUp(ctx, 0); err != nil {
			return 0, err
		}
		if current, err = l.Compact(ctx, rev); err == nil {
			_, _ = s.Node.Compact(ctx, rev) // else the session does it
		}
		return current, err
	})
}

// BumpRevision implements kv.Store.
func (s *Store) BumpRevision(ctx context.Context, rev kv.Revision) (kv.Revision, error) {
	return route(ctx, s, func(*record) (kv.Revision, error) {
		return s.Node.BumpRevision(ctx, rev)
	}, func(link) (kv.Revision, error) {
		return 0, kv.Invalid("the %s follows a source, which assigns its revisions", s.noun())
	})
}

// LeaseGrant implements kv.Store.
func (s *Store) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	local := func(*record) (kv.Lease, error) { return s.Node.LeaseGrant(ctx, req) }
	return route(ctx, s, local, func(l link) (kv.Lease, error) {
		if l.record.Full {
			return kv.Lease{}, errOverQuota
		}
		return l.LeaseGrant(ctx, req)
	})
}

// LeaseRevoke implements kv.Store.
func (s *Store) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	if s.cfg.ReadOnly {
		return 0, kv.ErrReadOnly
	}
	return route(ctx, s, func(*record) (kv.Revision, error) {
		return s.Node.LeaseRevoke(ctx, id)
	}, func(l link) (kv.Revision, error) {
		rev, err := l.LeaseRevoke(ctx, id)
		s.forwarded.last.Raise(rev)
		return rev, err
	})
}

// LeaseKeepAlive implements kv.Store. A renewal at the source counts, because the promotion that
// comes after it gives every lease its full time.
func (s *Store) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	return route(ctx, s, func(*record) (kv.Lease, error) {
		return s.Node.LeaseKeepAlive(ctx, id)
	}, func(l link) (kv.Lease, error) {
		lease, err := l.LeaseKeepAlive(ctx, id)
		if err == nil {
			s.renewals.add(lease, s.cfg.Runtime.Now())
		}
		return lease, l.confirm(ctx, err)
	})
}

// LeaseTimeToLive implements kv.Store.
func (s *Store) LeaseTimeToLive(ctx context.Context, id kv.LeaseID, keys bool) (kv.Lease, error) {
	return route(ctx, s, func(*record) (kv.Lease, error) {
		return s.Node.LeaseTimeToLive(ctx, id, keys)
	}, func(l link) (kv.Lease, error) {
		lease, err := l.LeaseTimeToLive(ctx, id, keys)
		return lease, l.confirm(ctx, err)
	})
}

// Leases implements kv.Store.
func (s *Store) Leases(ctx context.Context) (kv.LeaseList, error) {
	return route(ctx, s, func(*record) (kv.LeaseList, error) {
		return s.Node.Leases(ctx)
	}, func(l link) (kv.LeaseList, error) {
		list, err := l.Leases(ctx)
		return list, l.confirm(ctx, err)
	})
}

// forwarded has the revisions of the last writes that this node has passed to the source.
type forwarded struct {
	last   kv.Highest
	mu     sync.Mutex
	recent []kv.Revision
	total  uint64
}

// forwardedKept is more than an etcd writes while a dry run looks at one of them.
const forwardedKept = 100_000

func (f *forwarded) add(rev kv.Revision) {
	f.last.Raise(rev)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recent = append(f.recent[max(len(f.recent)-forwardedKept, 0):], rev)
	f.total++
}

func (f *forwarded) reset() {
	f.last.Forget(f.last.Get())
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recent = nil
}

// Forwarded returns the revisions above after that the source has given to writes from this node.
func (s *Store) Forwarded(after kv.Revision) []kv.Revision {
	s.forwarded.mu.Lock()
	defer s.forwarded.mu.Unlock()
	isOld := func(rev kv.Revision) bool { return rev <= after }
	return slices.DeleteFunc(slices.Clone(s.forwarded.recent), isOld)
}
