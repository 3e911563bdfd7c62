package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// revertRun is a run with Config.Revert. It follows docs/guide/old-copies.md:
//
//	load ─> a snapshot of each machine ─> all are reverted ─> they serve one state
//	                                                       └> or refuse ─> recover by a plan
type revertRun struct {
	recoveryRun
	// lost are the puts from before the revert, in the order of their revisions.
	lost []lostPut
}

// lostPut is a version that a revert may take back. op is nil unless its client got an answer.
type lostPut struct {
	version
	op *Op
}

// forRevert returns a seed's configuration for a revert: with transactions over several shards and
// leases, without other faults, and with a map that stays as it is.
func (cfg Config) forRevert() Config {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0x4e7))
	cfg.Recover, cfg.Memory, cfg.Upgrade = true, false, false
	cfg.Distance, cfg.Faults, cfg.Tenants = Distance{}, Faults{}, Tenants{}
	cfg.Shape.Nodes, cfg.Shape.Replicas = []int{3, 3, 5}[rng.IntN(3)], 3
	cfg.Shape.Shards = 1 + rng.IntN(4)
	cfg.Sizes.Split, cfg.Sizes.Busy = 0, 0
	cfg.Net = Net{DelayMin: cfg.Net.DelayMin, DelayMean: time.Millisecond, Ordered: true}
	cfg.Load = Load{
		Clients: 4, LeaseHolders: 3, Keys: 12, Think: 40 * time.Millisecond,
		Length: 4 * time.Second,
	}
	return cfg
}

const (
	// snapshotGapMin is the time within which every node has told every other of its writes.
	snapshotGapMin = 200 * time.Millisecond
	// refusalMax is enough for a late start, and for the old copies to give up after it.
	refusalMax = 16 * time.Second
)

func (r *revertRun) run() error {
	r.begin()
	r.runFor(time.Second)
	snapshots, order := r.takeSnapshots()
	r.runFor(500 * time.Millisecond)
	r.noteLost()
	r.stopAll()
	r.forgetTerms()
	r.root.past.add(r.root.history.Ops)
	r.root.startAgain()
	if r.chance(0.15) {
		return r.revertOne(order[0], snapshots[0])
	}
	for i, n := range order {
		n.store, n.kept = snapshots[i], nil
		// The newest snapshots may start amid the elections, after them, or never.
		delay := r.between(0, 300*time.Millisecond)
		if i > len(order)/2 && r.chance(0.6) {
			delay = []time.Duration{r.between(0, 4*time.Second), time.Hour}[r.rng.IntN(2)]
		}
		r.after(delay, n.start)
	}
	if err := r.watchServed(); err != nil {
		return err
	}
	if !r.ready() && r.refusals == 0 { // those that are down are a majority of some shard
		for _, n := range order {
			if n.state == down {
				n.start()
			}
		}
		if err := r.watchServed(); err != nil {
			return err
		}
	}
	if r.ready() {
		return r.checkLeasedKeys()
	}
	return r.recoverRefused()
}

// takeSnapshots copies the disks of all running nodes. It returns them and their nodes, the oldest
// first. Some are of the same moment.
func (r *revertRun) takeSnapshots() (snapshots []store, order []*node) {
	for _, i := range r.rng.Perm(len(r.order)) {
		if r.chance(0.7) {
			r.runFor(snapshotGapMin + r.between(0, 300*time.Millisecond))
		}
		n := r.nodes[r.order[i]]
		r.trace.sayf("%v has a snapshot taken", n.id)
		snapshots, order = append(snapshots, n.crashed(100)), append(order, n)
	}
	return snapshots, order
}

// noteLost notes the puts that any node has applied.
func (r *revertRun) noteLost() {
	var all []version
	for _, id := range r.order {
		all = append(all, r.root.versionsIn(r.nodes[id].engine, kv.Range{})...)
	}
	slices.SortFunc(all, compareVersions)
	answered := map[[2]string]*Op{}
	for _, op := range r.root.history.Ops {
		if op.Txn != nil && op.Outcome() == Done {
			eachOp(op.Txn, func(o kv.Op) {
				if o.Put != nil {
					answered[[2]string{string(o.Put.Key), string(o.Put.Value)}] = op
				}
			})
		}
	}
	for _, v := range slices.Compact(all) {
		op := answered[[2]string{v.Key, v.Value}]
		if op != nil && op.Revision() != v.rev {
			op = nil // it has the same value by chance, or has kept the value
		}
		if !v.Tombstone { // a new delete can look the same as a lost one
			r.lost = append(r.lost, lostPut{v, op})
		}
	}
}

// sortOut returns which of the lost puts the shards that serve have, and which they lack. It
// leaves out shards with locks, since these may yet get their part of a transaction.
func (r *revertRun) sortOut() (kept, gone []lostPut) {
	for _, s := range r.shards.Shards {
		leader := r.leader(s.ID)
		if leader == nil || leader.Load().Locks > 0 || r.leader(r.shards.Oracle()) == nil {
			continue
		}
		has := map[version]bool{}
		for _, v := range r.root.versionsIn(r.nodes[leader.Leader()].engine, s.Range) {
			has[v] = true
		}
		for _, p := range r.lost {
			if has[p.version] {
				kept = append(kept, p)
			} else if s.Range.Contains([]byte(p.Key)) {
				gone = append(gone, p)
			}
		}
	}
	return kept, gone
}

// watchServed runs checkServed again and again, for as long as a refusal may take.
func (r *revertRun) watchServed() (err error) {
	for end := r.now + Time(refusalMax); r.now < end && err == nil; err = r.checkServed() {
		r.runFor(100 * time.Millisecond)
	}
	return err
}

// checkServed checks that what is served is one state: it has whole transactions, and with each
// one all that were answered before it was asked for.
func (r *revertRun) checkServed() error {
	kept, gone := r.sortOut()
	byRevision, latest := map[kv.Revision]lostPut{}, &Op{}
	for _, p := range kept {
		if byRevision[p.rev] = p; p.op != nil && p.op.Asked > latest.Asked {
			latest = p.op
		}
	}
	for _, p := range gone {
		if other, ok := byRevision[p.rev]; ok {
			return fmt.Errorf("half a transaction is served: %v has %q, and not %q", p.rev,
				other.Key, p.Key)
		}
		if p.op != nil && p.op.Answered < latest.Asked {
			return fmt.Errorf("this is served: %v\nbut not this, from before: %v", latest, p.op)
		}
	}
	return nil
}

// checkLeasedKeys checks that no key stays without its lease.
func (r *revertRun) checkLeasedKeys() error {
	r.runUntil("the end of the keys without a lease", leasesEndMax, func() bool {
		return r.ready() && !r.hasKeyWithoutLease()
	})
	return r.checkServed()
}

func (r *revertRun) hasKeyWithoutLease() bool {
	granted := map[kv.LeaseID]bool{0: true}
	r.must(r.leader(kv.SystemShard).LeaseRecords().Visit(
		func(id kv.LeaseID, _ *keyspace.LeaseRecord) { granted[id] = true }))
	for _, s := range r.shards.Shards {
		versions := r.root.versionsIn(r.nodes[r.leader(s.ID).Leader()].engine, s.Range)
		newest := slices.CompactFunc(versions, func(a, b version) bool { return a.Key == b.Key })
		if slices.ContainsFunc(newest, func(v version) bool { return !granted[v.Lease] }) {
			return true
		}
	}
	return false
}

// revertOne reverts only one node. The cluster goes on by itself, and loses no answered put.
func (r *revertRun) revertOne(n *node, snapshot store) error {
	n.store, n.kept = snapshot, nil
	for _, id := range r.order {
		r.after(r.between(0, 300*time.Millisecond), r.nodes[id].start)
	}
	r.runUntil("all replicas", refusalMax, func() bool { return r.settled() && r.unlocked() })
	_, gone := r.sortOut()
	if i := slices.IndexFunc(gone, func(p lostPut) bool { return p.op != nil }); i >= 0 {
		return fmt.Errorf("lost write: %v", gone[i].op)
	}
	return nil
}

// recoverRefused does what a node that has refused says: it recovers all nodes by a plan.
func (r *revertRun) recoverRefused() error {
	if r.refusals == 0 {
		return fmt.Errorf("a shard has no leader, and no node says why: %s", r.status())
	}
	r.root.past.add(r.root.history.Ops)
	r.stopAll()
	if r.recoverByPlan() == nil {
		return errors.New("there is no plan")
	}
	r.report.Recoveries = append(r.report.Recoveries, WayPlan)
	r.refusals = 0
	r.checkDisks()
	r.startAgain()
	if err := r.finish(); err != nil || r.refusals == 0 {
		return err
	}
	return errors.New("a node refuses after the recovery")
}

// stopIfReverted is deferred by a thread. It ends a node that has found an old copy, or another
// history, as a real node ends. A supervisor may start it again. Any other panic goes on.
func (n *node) stopIfReverted() {
	reason := recover()
	switch err, _ := reason.(error); {
	case reason == nil:
	case errors.Is(err, replica.ErrOldCopy), errors.Is(err, replica.ErrDiverged):
		n.c.trace.sayf("%v stops: %v", n.id, err)
		n.c.refusals++
		n.c.must(errors.Join(n.log.Append(nil), n.log.Sync()))
		n.crash(100)
		if !errors.Is(err, replica.ErrDiverged) { // that leaves a file which bars a start
			n.c.faults.restart(n)
		}
	default:
		panic(reason)
	}
}
