package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/admission"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// chosenIDBits is the size of the IDs chosen here: a JSON number holds them exactly.
const chosenIDBits = 53

// grantTries is the number of IDs that are tried while the chosen ones are taken.
const grantTries = 3

// LeaseGrant implements kv.Store.
func (s *store) LeaseGrant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	shards := func(*placement.Map) []kv.ShardID { return []kv.ShardID{s.tenant} }
	if err := s.checkRoom(shards); err != nil {
		return kv.Lease{}, err
	}
	if admission.AccountOf(ctx) == nil {
		return s.grant(ctx, req)
	}
	held, err := s.ledger.Take(ctx, admission.Leases, 1)
	if err != nil {
		s.granted.noteRefusal(s.tenant)
		return kv.Lease{}, err
	}
	lease, err := s.grant(ctx, req)
	if err != nil {
		held.Release()
		return kv.Lease{}, err
	}
	s.granted.set(s.tenant, lease.ID, held)
	return lease, nil
}

func (s *store) grant(ctx context.Context, req kv.LeaseGrantRequest) (kv.Lease, error) {
	chosen := req.ID == 0
	for try := 1; ; try++ {
		if chosen {
			req.ID = chooseID()
		}
		lease, err := s.lease(ctx, &wire.Lease{Op: wire.LeaseGrant, ID: req.ID, TTL: req.TTL})
		if !chosen || try == grantTries || !errors.Is(err, kv.ErrLeaseExists) {
			return lease, err
		}
	}
}

// chooseID returns a random lease ID: positive, and with the highest bit set, so that
// all have the same length.
func chooseID() kv.LeaseID {
	const highest = 1 << (chosenIDBits - 1)
	var b [8]byte
	_, _ = rand.Read(b[:]) // it never fails
	return kv.LeaseID(highest | binary.BigEndian.Uint64(b[:])%highest)
}

// LeaseRevoke implements kv.Store.
func (s *store) LeaseRevoke(ctx context.Context, id kv.LeaseID) (kv.Revision, error) {
	lease, err := s.lease(ctx, &wire.Lease{Op: wire.LeaseRevoke, ID: id})
	if err == nil {
		s.noteWrite(lease.Revision)
		s.granted.set(s.tenant, id, nil)
	}
	return lease.Revision, err
}

// LeaseKeepAlive implements kv.Store.
func (s *store) LeaseKeepAlive(ctx context.Context, id kv.LeaseID) (kv.Lease, error) {
	return s.leaseEarly(ctx, wire.LeaseKeepAlive, id, 0)
}

// LeaseTimeToLive implements kv.Store.
func (s *store) LeaseTimeToLive(
	ctx context.Context, id kv.LeaseID, keys bool,
) (lease kv.Lease, err error) {
	if !keys {
		return s.leaseEarly(ctx, wire.LeaseTimeToLive, id, 0)
	}
	err = s.ledger.ListKeys(ctx, func(bytesMax int) (err error) {
		lease, err = s.leaseEarly(ctx, wire.LeaseTimeToLive, id, bytesMax)
		return err
	})
	return lease, err
}

// LocalLeaseKeys implements auth.LocalLeases. It needs a replica of the only shard, which has
// applied the revision in its leader's last heartbeat.
func (n *Node) LocalLeaseKeys(ctx context.Context, id kv.LeaseID) ([][]byte, bool) {
	shard, threads, known := n.shards.Map().Oracle(), n.threads.get(), n.KnownRevision()
	if shard == kv.SystemShard || len(threads) == 0 {
		return nil, false
	}
	t := threads[worker.Slot{Count: len(threads)}.Of(shard)]
	keys, ok := [][]byte(nil), false
	called := t.call(ctx, func(now wire.Instant, w *worker.Worker) {
		if r := w.Replica(shard); r != nil {
			keys, ok = r.AppliedLeaseKeys(now, id, known)
		}
	})
	if !called {
		return nil, false
	}
	return keys, ok
}

// Leases implements kv.Store.
func (s *store) Leases(ctx context.Context) (kv.LeaseList, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{Lease: &wire.Lease{Op: wire.LeaseList}})
	if err != nil {
		return kv.LeaseList{}, err
	}
	ids := slices.Clone(r.Lease.IDs) // requests may share one list
	return kv.LeaseList{IDs: ids, Revision: r.Lease.Lease.Revision}, nil
}

// leaseEarly does not wait for the current revision. As in etcd, it reports one that was known
// before: by a later one, the lease's keys may be deleted. It lists them unless keyBytesMax is 0.
func (s *store) leaseEarly(
	ctx context.Context, op wire.LeaseOp, id kv.LeaseID, keyBytesMax int,
) (kv.Lease, error) {
	known := s.answered.Get()
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{
		Lease:     &wire.Lease{Op: op, ID: id, Early: true, BytesMax: keyBytesMax},
		LeaseKeys: keyBytesMax > 0,
	})
	if err != nil {
		return kv.Lease{}, err
	}
	lease := r.Lease.Lease
	lease.Revision = max(lease.Revision, known)
	return lease, nil
}

func (s *store) lease(ctx context.Context, req *wire.Lease) (kv.Lease, error) {
	r, err := s.doAt(ctx, kv.SystemShard, worker.Request{Lease: req})
	if err != nil {
		return kv.Lease{}, err
	}
	return r.Lease.Lease, nil
}
