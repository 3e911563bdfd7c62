package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/wire"
	"github.com/miruvor/miruvor/internal/worker"
)

// LeaseRepair makes keys end with their leases after a recovery. The system shard may have lost a
// lease, or that a shard has keys of it; a shard may have lost that one was revoked.
//
// It tells the system shard of each lease that a shard knows, and that revokes those which it does
// not have. Each step can be repeated, and does no harm in a cluster that has lost nothing.
type LeaseRepair struct {
	// Ask sends a request to the cluster, and waits for the reply.
	Ask func(worker.Request) (worker.Reply, error)
	// Ended counts the leases that a shard knew, and that were gone.
	Ended int

	// shard has the key from, up to which all is repaired. next is its next lease, and done tells
	// that there is none.
	from  []byte
	shard placement.Shard
	next  kv.LeaseID
	done  bool
	// version is that of the last map.
	version uint64
}

// Run repairs all shards. After an error, another call goes on where this one ended.
func (r *LeaseRepair) Run() error {
	for {
		reply, err := r.Ask(worker.Request{
			Map: &wire.MapRequest{Known: r.version, Linearizable: true},
		})
		if err != nil {
			return err
		}
		r.version = reply.Map.Version()
		switch s := reply.Map.Locate(r.from); {
		case s.ID != r.shard.ID || s.Epoch != r.shard.Epoch: // the next one, or split or merged
			r.shard, r.next, r.done = *s, 0, false
		case !r.done:
			if err := r.repairShard(); err != nil {
				return fmt.Errorf("shard %d: %w", uint32(s.ID), err)
			}
		case s.Range.End == nil:
			return nil
		default:
			r.from = s.Range.End
		}
	}
}

// repairShard attaches the shard to each of its leases, or waits for the end of that one.
func (r *LeaseRepair) repairShard() error {
	for ended := kv.LeaseID(0); ; {
		reply, err := r.Ask(worker.Request{LeaseShard: r.shard.ID, Lease: &wire.Lease{
			Op: wire.LeaseKeys, Next: true, ID: r.next, Splits: r.shard.Splits,
		}})
		if err != nil {
			return err
		}
		id, grantID := reply.Lease.Lease.ID, reply.Lease.GrantID
		if r.done = grantID == 0; r.done {
			return nil
		}
		if id == ended { // its revocation had begun without this shard
			return fmt.Errorf("it still has lease %d", id)
		}
		_, err = r.Ask(worker.Request{Lease: &wire.Lease{
			Op: wire.LeaseAttach, ID: id, Shard: r.shard.ID, GrantID: grantID,
		}})
		switch {
		case err == nil:
			r.next = id + 1
		case errors.Is(err, kv.ErrLeaseNotFound):
			ended = id
			r.Ended++
		default:
			return err
		}
	}
}

const (
	// repairPause follows a request that has failed: other shards may not be recovered yet.
	repairPause = time.Second
	// repairFailuresLogged is the number of failures for which one is logged.
	repairFailuresLogged = 60
)

func leaseRepairKey() []byte { return keyspace.NodeKey(keyspace.KindLeaseRepair) }

// markLeaseRepair writes into b that the node has to repair the leases when it runs.
func markLeaseRepair(b engine.Batch) error { return b.Set(leaseRepairKey(), nil) }

// repairLeases runs a LeaseRepair if the directory has the mark, and then deletes that.
func (s *store) repairLeases() {
	if _, err := s.engine.Get(leaseRepairKey()); err != nil {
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
		select {
		case <-time.After(repairPause):
		case <-s.stopping.Done():
			return
		}
	}
	s.log.Info("the leases are checked after the recovery", "ended", r.Ended)
	b := s.engine.NewBatch()
	if err := errors.Join(b.Delete(leaseRepairKey()), b.Commit()); err != nil {
		s.fail(err)
	}
}
