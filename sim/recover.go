package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// recoveryRun is a run with Config.Recover. It follows docs/guide/recover.md:
//
//	load and faults ─> nodes are lost ─> the others stop ─> recover ─> start ─> new clients
//	                        ^─────────────── at times once more ────────────────────┘
//
// The recovered nodes repair the leases meanwhile (recover_leases.go).
// In the end new nodes join, and all is checked (recover_check.go).
type recoveryRun struct {
	*cluster
	report *Report
}

// forRecovery returns a seed's configuration for a recovery: shorter, with more nodes and more
// changes of the map, and without what a recovery does not go with.
func (cfg Config) forRecovery() Config {
	rng := rand.New(rand.NewPCG(cfg.Seed, 0x4ec))
	shape, l, f := &cfg.Shape, &cfg.Load, &cfg.Faults
	if shape.Replicas <= 3 {
		shape.Nodes, shape.Replicas = []int{3, 3, 4, 5, 5}[rng.IntN(5)], 3
	}
	l.Length = 500*time.Millisecond + time.Duration(rng.Int64N(int64(l.Length/2)))
	l.Bankers, l.Listers, l.Counters, l.Clearers, l.Alarmers = 0, 0, 0, 0, 0
	f.Remap, f.PutBack, cfg.Memory = 0, 0, false
	for _, mean := range []*time.Duration{&f.Split, &f.Merge, &f.Place} {
		*mean = meanTime(rng, 2, 200*time.Millisecond, 2*time.Second)
	}
	if cfg.losesAmidChange() {
		shape.Nodes = max(shape.Nodes, 5)
		*f, l.Length = Faults{}, 2*time.Second
		if f.Split = time.Second; cfg.Seed%2 == 0 {
			f.Merge = 500 * time.Millisecond
		}
	}
	if rng.IntN(3) == 0 {
		l.Clients, l.LeaseHolders, l.Think = 1, 6, 60*time.Millisecond
	}
	return cfg
}

// flushesSeldom reports whether engines are flushed only when the core asks for it, as those of
// real nodes with little load are. A crash then leaves much in the log alone.
func (cfg *Config) flushesSeldom() bool { return cfg.Recover && cfg.Seed/2%2 == 0 }

// keepMap stores the node's map in its engine, as a real node does (node/mapkeeper.go).
func (n *node) keepMap() {
	m := n.shards.Map()
	if n.kept != nil && !m.NewerThan(n.kept) {
		return
	}
	b := n.engine.NewBatch()
	n.c.must(b.Set(keyspace.NodeKey(keyspace.KindClusterMap), m.Encode()))
	n.c.must(b.Commit())
	n.flush()
	n.kept = m
}

func (c *cluster) must(err error) {
	if err != nil {
		c.failf("%w", err)
	}
}

// trafficMax is how long new clients work after a recovery.
const trafficMax = 2 * time.Second

func (r *recoveryRun) run() error {
	r.begin()
	r.faults.scheduleFaults()
	r.runFor(r.cfg.Load.Length)
	for {
		if r.loseNodes(); !r.recover() {
			return nil
		}
		if r.startAgain(); len(r.report.Recoveries) > 1 || r.chance(0.7) {
			break
		}
		r.runFor(r.between(0, trafficMax))
	}
	return r.finish()
}

// finish lets the new clients work, makes the cluster whole again, and checks it.
func (r *recoveryRun) finish() error {
	r.runFor(trafficMax)
	r.disturbRepair()
	r.faults.heal()
	r.runUntil("the last answers", 20*time.Second, r.idle)
	r.runUntil("a leader for each shard", 20*time.Second, r.ready)
	r.mapChanges.endTenantChanges()
	r.replaceLost()
	r.awaitRepair()
	return r.check()
}

// recoveredShardsMax ends the requests for splits: in the end new nodes get shards one at a time.
const recoveredShardsMax = 12

// loseNodes loses some nodes for good: most, as a rule, but not all. At times one that is left has
// been cut off before, in all shards or in one, so that its copies are old.
func (r *recoveryRun) loseNodes() {
	spared := r.anybody()
	first := len(r.report.Recoveries) == 0
	if first && r.cfg.losesAmidChange() && r.loseAmidChange() {
		return
	}
	misses := first && r.cfg.Load.LeaseHolders > 0 && r.chance(0.7)
	if misses {
		r.missLeases(spared)
	} else if first && r.chance(0.6) {
		if all := r.allShards(); r.chance(0.5) {
			r.network.apart[all[r.rng.IntN(len(all))].ID] = spared.id
		} else {
			r.faults.cutLinks(append(r.faults.linksFrom(spared.id), r.faults.linksTo(spared.id)...))
		}
		r.runFor(r.between(0, 3*time.Second))
	}
	count := r.rng.IntN(len(r.order))
	if len(r.order) > 2 && r.chance(0.7) {
		count = 2 + r.rng.IntN(min(2, len(r.order)-2))
	}
	if misses && r.chance(0.7) {
		count = len(r.order) - 1
	}
	for left := len(r.order) - count; len(r.order) > left; {
		if n := r.anybody(); n != spared {
			r.lose(n)
		}
	}
}

func (r *recoveryRun) lose(n *node) {
	r.trace.sayf("%v is lost for good", n.id)
	n.crash(0)
	n.gone, r.lost = true, append(r.lost, n.id)
	r.order = slices.DeleteFunc(slices.Clone(r.order), func(id kv.NodeID) bool {
		return id == n.id
	})
}

// stopAll stops or kills the nodes that are left, and ends all that was under way.
func (r *recoveryRun) stopAll() {
	for _, id := range r.order {
		n := r.nodes[id]
		if n.state != down && r.chance(0.4) {
			r.trace.sayf("%v stops", id)
			r.must(n.log.Close())
			n.flush()
			n.stop()
		}
		n.crash(r.faults.unsyncedPercent())
	}
	r.queue = nil
	r.faults.forgottenPromise, r.faults.stepFault = nil, nil
	clear(r.waiting)
	clear(r.network.cut)
	clear(r.network.apart)
	r.network.splitNews = splitNews{}
}

// startAgain starts the nodes and new clients. Terms, maps and histories begin anew, since a
// recovery may take them back.
func (r *recoveryRun) startAgain() {
	r.forgetTerms()
	r.shards, r.every = *r.newestMap(), nil
	l, old := &r.cfg.Load, r.cfg.Faults
	r.cfg.Faults = Faults{
		Crash: old.Crash, PowerLoss: old.PowerLoss, Partition: old.Partition, Move: old.Move,
	}
	for _, mean := range []*time.Duration{&r.cfg.Faults.Split, &r.cfg.Faults.Merge} {
		// Only for the repair of leases: they flush the engines, which hides other bugs.
		if l.LeaseHolders > 0 && r.chance(0.7) {
			*mean = 20 * time.Millisecond << r.rng.IntN(6)
		}
	}
	r.healed, r.repaired = false, false
	for _, id := range r.order {
		n := r.nodes[id]
		r.after(r.between(0, 300*time.Millisecond), func() {
			if n.state == down {
				n.start()
			}
		})
	}
	r.proposed = nil
	for _, t := range r.tenants {
		if r.shards.Shard(t.id) == nil && !t.leaving && len(t.past.kept) > 0 {
			t.failf("a survivor had keys, and the recovery has dropped it")
		}
	}
	r.tenants = slices.DeleteFunc(r.tenants, func(t *tenant) bool {
		return t.id > r.shards.System.LastTenant // no survivor knows it, so its ID is free
	})
	for _, t := range r.tenants {
		t.startAgain()
	}
	r.mapChanges.followTenants()
	r.faults.scheduleFaults()
}

// startAgain begins a new history. A recovery may undo a removal that no survivor had applied.
func (c *tenant) startAgain() {
	c.leaving = c.leaving || c.isRemoved()
	c.history = History{
		Tenant: c.id, Leases: map[kv.LeaseID]*Tenure{}, opsAfter: c.history.opsAfter,
	}
	c.load.Compactors, c.clients, c.watchers, c.ended = 0, nil, nil, c.isRemoved()
	if c.chance(0.8) { // writes would hide what is wrong with a shard that gets none
		c.addClients()
		c.beginLoad()
	}
}

func (s *termState) forgetTerms() {
	clear(s.terms)
	clear(s.learners)
	clear(s.groups)
}

// newestMap returns the newest map on the disks of the nodes that are left.
func (r *recoveryRun) newestMap() *placement.Map {
	newest := &r.founding
	for _, id := range r.order {
		n := r.nodes[id]
		for _, m := range []*placement.Map{n.kept, n.storedMap()} {
			if m != nil && m.NewerThan(newest) {
				newest = m
			}
		}
	}
	return newest
}

// replaceLost has new nodes join until there are enough for all replicas, and waits for these.
func (r *recoveryRun) replaceLost() {
	for len(r.order) < r.cfg.Shape.Replicas {
		r.join()
	}
	r.resting = false
	r.finalChecks.runWhileGrowing("all copies", func() bool {
		return r.settled() && r.mapChanges.unsplit()
	})
}

// join has a new node join.
func (r *recoveryRun) join() {
	id := kv.NodeID(len(r.mapChanges.named(&r.shards).Nodes) + 1)
	delete(r.nodes, id) // it had joined by a map that is lost
	r.mapChanges.changeMap("the join of "+id.String(),
		func(m *placement.Map) bool { return m.Node(id) != nil },
		func(m *placement.Map, all *placement.Reports) (placement.Map, error) {
			return m.Join(id.String(), id.String(), all)
		})
}
