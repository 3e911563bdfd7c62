package node

import (
	"context"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// leaseRepair makes sure after a recovery that all keys end with their leases. The system shard may
// have lost a lease, or that a shard has keys of it; a shard may have lost that one was revoked.
//
// It is a client of the cluster that reads all keys once. Each step can be repeated.
type leaseRepair struct {
	*store
	// ended counts the leases that were gone, and had keys.
	ended int
}

const (
	repairPageKeys = 1000
	// repairPause follows a request that has failed: other shards may not be recovered yet.
	repairPause = time.Second
)

var errShardChanged = errors.New("the shard was split or merged meanwhile")

func leaseRepairKey() []byte { return keyspace.NodeKey(keyspace.KindLeaseRepair) }

// markLeaseRepair writes into b that the node has to repair the leases when it runs.
func markLeaseRepair(b engine.Batch) error { return b.Set(leaseRepairKey(), nil) }

// repairLeases runs the repair if the directory has the mark, and then deletes that.
func (s *store) repairLeases() {
	_, err := s.engine.Get(leaseRepairKey())
	if r := (&leaseRepair{store: s}); err == nil && r.run(s.stopping) {
		s.log.Info("the leases of all keys are checked after the recovery", "ended", r.ended)
		b := s.engine.NewBatch()
		err = errors.Join(b.Delete(leaseRepairKey()), b.Commit())
	}
	if err != nil && !errors.Is(err, engine.ErrNotFound) {
		s.fail(err)
	}
}

// run goes through all keys. It reports false if ctx ends before.
func (r *leaseRepair) run(ctx context.Context) bool {
	for from := []byte{}; from != nil; {
		next, err := r.repairPage(ctx, from)
		if err == nil {
			from = next
			continue
		}
		r.log.Debug("the leases of some keys are not checked yet", "error", err)
		select {
		case <-time.After(repairPause):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// repairPage repairs the leases of some keys of one shard. It returns where the next page starts,
// nil after the last.
func (r *leaseRepair) repairPage(ctx context.Context, from []byte) (next []byte, err error) {
	shard := r.shards.Map().Locate(from)
	page, err := r.Range(ctx, kv.RangeRequest{
		Range: kv.Range{Start: from, End: shard.Range.End}, Limit: repairPageKeys, KeysOnly: true,
	})
	if err != nil {
		return nil, err
	}
	done := map[kv.LeaseID]bool{}
	for _, key := range page.KVs {
		if key.Lease == 0 || done[key.Lease] {
			continue
		}
		if done[key.Lease], err = r.repair(ctx, key, shard.ID); err != nil {
			return nil, err
		}
	}
	if err := r.RefreshMap(ctx); err != nil {
		return nil, err
	}
	switch now := r.shards.Map().Locate(from); {
	case now.ID != shard.ID || now.Epoch != shard.Epoch:
		return nil, errShardChanged
	case page.More:
		return kv.PointRange(page.KVs[len(page.KVs)-1].Key).End, nil
	}
	return shard.Range.End, nil
}

// repair tells the system shard that a shard has keys of a key's lease. If the lease is gone, it
// grants and revokes it, which deletes them. It reports false if the key has left the lease.
func (r *leaseRepair) repair(ctx context.Context, key kv.KeyValue, shard kv.ShardID) (bool, error) {
	attach := &wire.Lease{Op: wire.LeaseAttach, ID: key.Lease, Shard: shard}
	if _, err := r.lease(ctx, attach); !errors.Is(err, kv.ErrLeaseNotFound) {
		return true, err
	}
	// A lease that has ended only since the page was read has deleted its keys before.
	again, err := r.Range(ctx, kv.RangeRequest{Range: kv.PointRange(key.Key), KeysOnly: true})
	if err != nil || len(again.KVs) == 0 || again.KVs[0].Lease != key.Lease {
		return false, err
	}
	for _, step := range []*wire.Lease{
		{Op: wire.LeaseGrant, ID: key.Lease, TTL: kv.LeaseTTLMin},
		attach,
		{Op: wire.LeaseRevoke, ID: key.Lease},
	} {
		if _, err := r.lease(ctx, step); err != nil {
			return false, err
		}
	}
	r.ended++
	return true, nil
}
