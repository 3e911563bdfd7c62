package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
)

// LeaseRepair makes keys end with their leases. After a recovery, or a revert of machines to
// snapshots, the system shard may have lost a lease, that a shard has keys of it, or that its
// revocation had begun; a shard may have lost that one was revoked.
//
// A node can't tell whether it was reverted, so each start runs a repair. That tells the system
// shard of each lease that a shard knows, which changes nothing if both agree. The system shard
// revokes the leases that it does not have. Each step can be repeated.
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

// knownLease is a lease as a shard knows it. grantID is 0 for none.
type knownLease struct {
	id      kv.LeaseID
	grantID uint64
}

// repairShard attaches a shard to each of its leases, or waits for the end of that one.
//
// A lease that the system shard lacks may just have ended. So the system shard has to adopt a
// lease only if the shard still knows it afterwards.
func (r *LeaseRepair) repairShard(s *placement.Shard) error {
	var lacking, ended knownLease
	for p := r.progressOf(s); !p.done; {
		known, err := r.nextLease(s, p.next)
		switch {
		case err != nil:
			return err
		case known.grantID == 0:
			p.done = true
			return nil
		case known == ended: // its revocation had begun without this shard
			return fmt.Errorf("it still has lease %d", known.id)
		}
		attach := &wire.Lease{Op: wire.LeaseAttach, ID: known.id, Shard: s.ID}
		if known == lacking {
			attach.GrantID = known.grantID
		}
		switch reply, err := r.Ask(worker.Request{Lease: attach}); {
		case err != nil && !errors.Is(err, kv.ErrLeaseNotFound):
			return err
		case err == nil && reply.Lease.GrantID >= known.grantID:
			p.next, p.done = known.id+1, known.id+1 == 0 // see kv.LeaseID.CompareStored
		case known == lacking:
			ended = known
			r.Ended++
		default:
			lacking = known
		}
	}
	return nil
}

// nextLease returns a shard's first lease from an ID on.
func (r *LeaseRepair) nextLease(s *placement.Shard, from kv.LeaseID) (knownLease, error) {
	reply, err := r.Ask(worker.Request{LeaseShard: s.ID, Lease: &wire.Lease{
		Op: wire.LeaseKeys, Next: true, ID: from, Splits: s.Splits,
	}})
	if err != nil {
		return knownLease{}, err
	}
	return knownLease{reply.Lease.Lease.ID, reply.Lease.GrantID}, nil
}

const (
	// repairPause follows a request that has failed: a shard may have no leader yet.
	repairPause = time.Second
	// repairShardPause comes before each shard, so that few idle shards are awake at once.
	repairShardPause = 10 * time.Millisecond
	// repairFailuresLogged is the number of failures for which one is logged.
	repairFailuresLogged = 60
)

// repairLeases runs a LeaseRepair once. A node that founds its cluster has nothing to repair. One
// that joins has, since the recovered nodes may leave before they have finished.
func (n *Node) repairLeases() {
	if !n.membership.restarted && n.membership.joined == nil {
		return
	}
	r := LeaseRepair{Ask: n.askForRepair}
	for try := 1; ; try++ {
		err := r.Run()
		if err == nil {
			break
		}
		if try%repairFailuresLogged == 0 {
			n.log.Warn("the leases are not checked yet", "error", err)
		}
		if !sleep(n.stopping, repairPause) {
			return
		}
	}
	if r.Ended > 0 {
		n.log.Warn("revoked leases that only some shards knew", event.Repair, "leases", r.Ended)
	}
}

// askForRepair is LeaseRepair.Ask. It waits while the cluster has no leader or takes no writes: a
// standby may get keys before their leases.
func (n *Node) askForRepair(req worker.Request) (worker.Reply, error) {
	isPrimary := func() bool {
		state := n.systemState.Load()
		return state != nil && state.Leader != 0 && state.Mode == wire.ModePrimary
	}
	beginsShard := req.Lease != nil && req.Lease.ID == 0
	if beginsShard && !sleep(n.stopping, repairShardPause) ||
		!poll(n.stopping, repairPause, isPrimary) {
		return worker.Reply{}, kv.ErrStopped
	}
	return n.store.doAt(n.stopping, kv.SystemShard, req)
}
