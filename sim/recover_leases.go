package sim

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	process "github.com/miruvor/miruvor/internal/node"
)

// leaseRepair repairs the leases on a node that has started again, and ends with its process. It
// waits for its replies, so it runs as a coroutine.
type leaseRepair struct {
	node *node
	// next runs it up to its next request, or to a nil one after an error.
	next  func() (*worker.Request, bool)
	stop  func()
	reply worker.Reply
	// slowness is the mean time between two requests. It lets faults fall in between.
	slowness time.Duration
}

// repairID is the ID of the requests of a repair.
const repairID = placeID + 1

// beginRepair does what a real node does once it runs (node/leaserepair.go). Runs without leases
// leave it out.
func (n *node) beginRepair(restarted bool) {
	if n.c.driven != nil || n.c.cfg.Load.LeaseHolders == 0 && !n.c.cfg.Recover ||
		!restarted && n.member.Role() == wire.RoleFounder {
		return
	}
	p := &leaseRepair{node: n, slowness: time.Millisecond << n.c.rng.IntN(8)}
	p.next, p.stop = iter.Pull(p.run)
	n.c.repairs[n.id] = p
	p.goOn(n.c.around(10 * p.slowness))
}

func (c *cluster) endRepair(id kv.NodeID) {
	if p := c.repairs[id]; p != nil {
		p.stop()
		delete(c.repairs, id)
	}
}

func (p *leaseRepair) run(yield func(*worker.Request) bool) {
	n, stopped := p.node, false
	r := process.LeaseRepair{Ask: func(req worker.Request) (worker.Reply, error) {
		if stopped = stopped || !yield(&req); stopped {
			return worker.Reply{}, kv.ErrStopped
		}
		return p.reply, p.reply.Err
	}}
	for err := r.Run(); err != nil; err = r.Run() {
		n.c.trace.sayf("%v has not repaired the leases: %v", n.id, err)
		if stopped || !yield(nil) {
			return
		}
	}
	n.c.trace.sayf("%v has repaired the leases, and ended %d", n.id, r.Ended)
	n.c.repaired = true
}

// goOn sends the next request after a pause.
func (p *leaseRepair) goOn(pause time.Duration) {
	n := p.node
	n.whenRunning(pause, func() {
		switch req, ok := p.next(); {
		case !ok:
			n.c.endRepair(n.id)
		case req == nil:
			p.goOn(200 * time.Millisecond)
		default:
			n.threads[0].post(input{call: func(now wire.Instant) {
				req.ID, req.Deadline = repairID, now+wire.Instant(time.Second)
				n.threads[0].worker.Submit(now, *req)
			}})
		}
	})
}

func (p *leaseRepair) replied(r *worker.Reply) {
	c := p.node.c
	if p.reply = *r; c.healed {
		p.goOn(0)
		return
	}
	p.goOn(c.around(p.slowness))
}

// disturbRepair lets the load and the faults go on for a while if leases are still being repaired.
func (r *recoveryRun) disturbRepair() {
	end := r.now + Time(2*trafficMax)
	for r.cfg.Load.LeaseHolders > 0 && !r.repaired && r.now < end {
		r.runFor(100 * time.Millisecond)
	}
}

// awaitRepair waits for the end of all repairs.
func (r *recoveryRun) awaitRepair() {
	r.runUntil("the repair of the leases", 20*time.Second, func() bool {
		return len(r.repairs) == 0
	})
}

// missLeases has a node's copy of the system shard miss what happens to leases. At times it goes on
// until a revocation is half done.
func (r *recoveryRun) missLeases(n *node) {
	r.network.apart[kv.SystemShard] = n.id
	r.runFor(r.between(time.Second, 3*time.Second))
	if r.chance(0.5) {
		for end := r.now + Time(2*time.Second); r.now < end && !r.hasClosedLease(n); {
			r.runFor(time.Millisecond)
		}
	}
}

// hasClosedLease reports whether a node has a shard that has closed a lease, and not forgotten it.
func (r *recoveryRun) hasClosedLease(n *node) bool {
	return slices.ContainsFunc(r.shards.Shards, func(s placement.Shard) (closed bool) {
		span := keyspace.LeaseMetaSpan(s.ID)
		it, err := n.engine.NewIter(span.Start, span.End)
		r.must(err)
		for ok := it.First(); ok && !closed; ok = it.Next() {
			state, err := keyspace.ParseLeaseState(it.Value())
			r.must(err)
			closed = state.Closing
		}
		r.must(errors.Join(it.Error(), it.Close()))
		return closed
	})
}

// longTTL is the time to live of leases that do not expire in a run, in seconds.
const longTTL = 3600

// longLeases returns the leases that must be alive, each with the time since when: the new clients
// were told that it has longTTL, and have never asked to revoke it.
func longLeases(ops []*Op) map[kv.LeaseID]Time {
	since, revoked := map[kv.LeaseID]Time{}, map[kv.LeaseID]bool{}
	for _, op := range ops {
		switch l := op.Lease; {
		case l == nil:
		case l.Request.Op == wire.LeaseRevoke:
			revoked[l.Request.ID] = true
			delete(since, l.Request.ID)
		case op.Outcome() == Done && l.Response.Lease.Granted == longTTL &&
			!revoked[l.Request.ID] && since[l.Request.ID] == 0:
			since[l.Request.ID] = op.Answered
		}
	}
	return since
}

// endLongLeases checks that the leases are alive that have to be, and that all shards take keys of
// those that are. Then it revokes them.
func (c *tenant) endLongLeases() error {
	q, list := &questions{c: c}, leaseOp(wire.Lease{Op: wire.LeaseList})
	if q.ask(list); list.Err != nil {
		return fmt.Errorf("all is well, but %v", list)
	}
	alive := longLeases(c.history.Ops)
	for id := range c.saved.leases + 1 {
		if alive[id] != 0 && !slices.Contains(list.Lease.Response.IDs, id) {
			return fmt.Errorf("lease %d has ended before its time", id)
		}
	}
	c.past.noteLeased(c.history.Ops, alive, q.revision)
	for _, id := range list.Lease.Response.IDs {
		left := leaseOp(wire.Lease{Op: wire.LeaseTimeToLive, ID: id})
		if q.ask(left); left.Err != nil || left.Lease.Response.Lease.Granted != longTTL {
			continue // it ends by itself
		}
		txn := &kv.TxnRequest{}
		for i, s := range c.dataShards() {
			key := c.keys.all[0]
			if i > 0 {
				key = s.Range.Start
			}
			if s.Range.Contains(key) {
				txn.Success = append(txn.Success, kv.Op{Put: &kv.PutRequest{
					Key: key, Value: fmt.Appendf(nil, "long.%d.%d", id, i), Lease: id,
				}})
			}
		}
		for _, op := range []*Op{{Txn: txn}, leaseOp(wire.Lease{Op: wire.LeaseRevoke, ID: id})} {
			if q.ask(op); op.Err != nil && !c.excused(op) {
				return fmt.Errorf("all is well, but %v", op)
			}
		}
	}
	return nil
}

// leasedPut is a revision that has attached keys to a lease.
type leasedPut struct {
	rev   kv.Revision
	lease kv.LeaseID
}

// noteLeased notes the puts whose keys no revocation may have deleted up to a revision.
func (p *past) noteLeased(ops []*Op, alive map[kv.LeaseID]Time, upTo kv.Revision) {
	p.leased, p.leasedUpTo = map[leasedPut]bool{}, upTo
	for _, op := range ops {
		if op.Txn == nil || op.Outcome() != Done {
			continue
		}
		eachOp(op.Txn, func(o kv.Op) {
			if o.Put != nil && alive[o.Put.Lease] != 0 && op.Asked > alive[o.Put.Lease] {
				p.leased[leasedPut{op.Revision(), o.Put.Lease}] = true
			}
		})
	}
}

// mayEnd reports whether the end of its lease may have deleted a key at a revision.
func (p *past) mayEnd(key kv.KeyValue, at kv.Revision) bool {
	return key.Lease != 0 && (at > p.leasedUpTo || !p.leased[leasedPut{key.ModRevision, key.Lease}])
}
