package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/node/repair"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// LeaseRepair makes keys end with their leases after a recovery. The system shard may have lost a
// lease, that a shard has keys of it, or that its revocation had begun; a shard may have lost that
// one was revoked.
//
// It tells the system shard of each lease that a shard knows, and that revokes those which it does
// not have. Each step can be repeated. A lease that has ended just before its step is revoked once
// more, and meanwhile its ID is taken.
//
// Tenants need no repair: one log has both their leases and their keys.
type LeaseRepair struct {
	// Ask sends a request to the cluster, and waits for the reply.
	Ask func(worker.Request) (worker.Reply, error)
	// Ended counts the leases that a shard knew, and that were gone.
	Ended int

	// progress begins anew for a shard that is split or merged: it may have the leases of another.
	progress map[shardEpoch]*repairProgress
}

type shardEpoch struct {
	shard kv.ShardID
	epoch uint64
}

// repairProgress has a shard's next lease. done tells that there is none.
type repairProgress struct {
	next kv.LeaseID
	done bool
}

// Run repairs all shards, until the map stays the same meanwhile. A shard that fails does not keep
// it from the others. After an error, another call does what is left.
func (r *LeaseRepair) Run() error {
	for repaired := new(placement.Map); ; {
		reply, err := r.Ask(worker.Request{
			Map: &wire.MapRequest{Known: repaired.Version(), Linearizable: true},
		})
		if err != nil || repaired.Shards != nil && !reply.Map.NewerThan(repaired) {
			return err
		}
		repaired = reply.Map
		for i := range repaired.Shards {
			s := &repaired.Shards[i]
			if failure := r.repairShard(s); err == nil && failure != nil {
				err = fmt.Errorf("shard %d: %w", uint32(s.ID), failure)
			}
		}
		if err != nil {
			return err
		}
	}
}

func (r *LeaseRepair) progressOf(s *placement.Shard) *repairProgress {
	if r.progress == nil {
		r.progress = map[shardEpoch]*repairProgress{}
	}
	key := shardEpoch{s.ID, s.Epoch}
	if r.progress[key] == nil {
		r.progress[key] = new(repairProgress)
	}
	return r.progress[key]
}

// repairShard attaches a shard to each of its leases, or waits for the end of that one.
func (r *LeaseRepair) repairShard(s *placement.Shard) error {
	for p, ended := r.progressOf(s), kv.LeaseID(0); !p.done; {
		id, grantID, err := r.nextLease(s, p.next)
		switch {
		case err != nil:
			return err
		case grantID == 0:
			p.done = true
			return nil
		case id == ended: // its revocation had begun without this shard
			return fmt.Errorf("it still has lease %d", id)
		}
		switch err := r.attach(s.ID, id, grantID); {
		case err == nil:
			p.next, p.done = id+1, id+1 == 0 // see kv.LeaseID.CompareStored
		case errors.Is(err, kv.ErrLeaseNotFound):
			ended = id
			r.Ended++
		default:
			return err
		}
	}
	return nil
}

// nextLease returns a shard's first lease from an ID on. grantID is 0 if there is none.
func (r *LeaseRepair) nextLease(
	s *placement.Shard, from kv.LeaseID,
) (id kv.LeaseID, grantID uint64, err error) {
	reply, err := r.Ask(worker.Request{LeaseShard: s.ID, Lease: &wire.Lease{
		Op: wire.LeaseKeys, Next: true, ID: from, Splits: s.Splits,
	}})
	if err != nil {
		return 0, 0, err
	}
	if reply.Lease.Lease.Revision != 0 { // it has listed keys
		return 0, 0, feature.LeaseRepair.Missing()
	}
	return reply.Lease.Lease.ID, reply.Lease.GrantID, nil
}

// attach tells the system shard of a shard's lease. If that is gone, it returns
// kv.ErrLeaseNotFound after its revocation.
func (r *LeaseRepair) attach(shard kv.ShardID, id kv.LeaseID, grantID uint64) error {
	reply, err := r.Ask(worker.Request{Lease: &wire.Lease{
		Op: wire.LeaseAttach, ID: id, Shard: shard, GrantID: grantID,
	}})
	if err == nil && reply.Lease.GrantID < grantID {
		return feature.LeaseRepair.Missing()
	}
	return err
}

const (
	// repairPause follows a request that has failed: other shards may not be recovered yet.
	repairPause = time.Second
	// repairFailuresLogged is the number of failures for which one is logged.
	repairFailuresLogged = 60
)

// repairLeases runs a LeaseRepair if the directory has the mark, and then deletes that.
func (s *store) repairLeases() {
	if _, err := s.engine.Get(repair.LeaseRepairKey()); err != nil {
		if !errors.Is(err, engine.ErrNotFound) {
			s.fail(err)
		}
		return
	}
	r := LeaseRepair{Ask: func(req worker.Request) (worker.Reply, error) {
		return s.doAt(s.stopping, kv.SystemShard, req)
	}}
	for try := 1; ; try++ {
		err := r.Run()
		if err == nil {
			break
		}
		if try%repairFailuresLogged == 0 {
			s.log.Warn("the leases are not checked yet after the recovery", "error", err)
		}
		if !sleep(s.stopping, repairPause) {
			return
		}
	}
	s.log.Info("the leases are checked after the recovery", "ended", r.Ended)
	b := s.engine.NewBatch()
	if err := errors.Join(b.Delete(repair.LeaseRepairKey()), b.Commit()); err != nil {
		s.fail(err)
	}
}
