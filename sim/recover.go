package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
)

// recovery is a run with Config.Recover. It follows "When a majority is lost" in docs/recover.md:
//
//	load and faults ─> nodes are lost ─> the others stop ─> recover ─> start ─> new clients
//	                        ^─────────────── at times once more ────────────────────┘
//
// The recovered nodes repair the leases meanwhile (recover_leases.go).
// In the end the lost nodes are removed or replaced, and all is checked (recover_check.go).
type recovery struct {
	*cluster
	report *Report
	past   past
	// next is the way that has to follow the last recovery, "" for none.
	next Way
	// chosen are the copies that the last recovery has chosen, nil if it was without --lost.
	chosen map[kv.ShardID]choice
	// overlooked tells that a shard got no leader after the last recovery.
	overlooked bool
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

func (r *recovery) run() error {
	defer func() {
		for id := range r.repairs {
			r.endRepair(id)
		}
	}()
	r.repairs, r.repaired = map[kv.NodeID]*repair{}, true
	r.begin()
	r.faults.scheduleFaults()
	r.runFor(r.cfg.Load.Length)
	for again := true; again; {
		if r.next == "" {
			r.loseNodes()
		}
		if !r.recover() {
			return nil
		}
		r.startAgain()
		if again = r.next != "" || len(r.report.Recoveries) == 1 && r.chance(0.3); again {
			r.runFor(r.between(0, trafficMax))
			continue
		}
		r.runFor(trafficMax)
		r.disturbRepair()
		r.faults.heal()
		r.runUntil("the last answers", 20*time.Second, r.idle)
		r.overlooked = len(r.report.Recoveries) < recoveriesMax && r.hasOverlooked()
		if again = r.overlooked; again {
			r.next = WayShards
		}
	}
	r.runUntil("a leader for each shard", 20*time.Second, r.ready)
	r.replaceLost()
	r.awaitRepair()
	return r.check()
}

// recoveredShardsMax ends the requests for splits: in the end new nodes get shards one at a time.
const recoveredShardsMax = 12

// recoveriesMax bounds the recoveries of a run.
const recoveriesMax = 3

// hasOverlooked reports whether a shard gets no leader that --lost has not recovered. It may have
// lost its majority only since, by a change of members in its log.
func (r *recovery) hasOverlooked() bool {
	for end := r.now + Time(10*time.Second); !r.ready() && r.now < end; {
		r.runFor(100 * time.Millisecond)
	}
	return r.chosen != nil && slices.ContainsFunc(r.allShards(), func(s placement.Shard) bool {
		_, recovered := r.chosen[s.ID]
		return !recovered && r.leader(s.ID) == nil
	})
}

// loseNodes loses some nodes for good: most, as a rule, but not all. At times one that is left has
// been cut off before, in all shards or in one, so that its copies are old.
func (r *recovery) loseNodes() {
	spared := r.anybody()
	first := len(r.report.Recoveries) == 0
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

func (r *recovery) lose(n *node) {
	r.trace.sayf("%v is lost for good", n.id)
	n.crash(0)
	n.gone, r.lost = true, append(r.lost, n.id)
	r.order = slices.DeleteFunc(slices.Clone(r.order), func(id kv.NodeID) bool {
		return id == n.id
	})
}

// stopAll stops or kills the nodes that are left, and ends all that was under way.
func (r *recovery) stopAll() {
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
func (r *recovery) startAgain() {
	r.forgetTerms()
	r.history = History{Leases: map[kv.LeaseID]*Tenure{}}
	r.shards, r.every = *r.newestMap(), nil
	l, old := &r.cfg.Load, r.cfg.Faults
	l.Compactors = 0
	r.cfg.Faults = Faults{
		Crash: old.Crash, PowerLoss: old.PowerLoss, Partition: old.Partition, Move: old.Move,
	}
	for _, mean := range []*time.Duration{&r.cfg.Faults.Split, &r.cfg.Faults.Merge} {
		// Only for the repair of leases: they flush the engines, which hides other bugs.
		if l.LeaseHolders > 0 && r.chance(0.7) {
			*mean = 20 * time.Millisecond << r.rng.IntN(6)
		}
	}
	r.healed, r.clients, r.watchers = false, nil, nil
	for _, id := range r.order {
		n := r.nodes[id]
		r.repaired = r.repaired && !n.owesRepair()
		r.after(r.between(0, 300*time.Millisecond), func() {
			if n.state == down {
				n.start()
			}
		})
	}
	if r.chance(0.8) { // writes would hide what is wrong with a shard that gets none
		r.addClients()
		r.beginLoad()
	}
	r.faults.scheduleFaults()
}

func (s *termState) forgetTerms() {
	clear(s.terms)
	clear(s.learners)
	clear(s.groups)
}

// newestMap returns the newest map on the disks of the nodes that are left.
func (r *recovery) newestMap() *placement.Map {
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

// replaceLost removes the lost nodes or starts them with empty disks, has new nodes join until
// there are enough for all copies, and waits for these.
func (r *recovery) replaceLost() {
	// Without --join, most nodes of five would found the cluster anew.
	join := len(r.shards.Nodes) > 0 || len(r.lost) > 3
	for _, id := range slices.Clone(r.lost) {
		// A removal can't be the first change of a map: the version of the node is unknown.
		if len(r.shards.Nodes) == 0 || r.isMember(id) && r.chance(0.3) {
			r.replace(r.nodes[id], join)
		}
	}
	if !slices.ContainsFunc(r.order, r.isMember) && len(r.shards.Nodes) > 0 {
		r.join() // those that are left were leaving
	}
	r.changeMap("the removal of the lost nodes",
		func(*placement.Map) bool { return !slices.ContainsFunc(r.lost, r.isMember) },
		func(m *placement.Map, all *placement.Reports) (placement.Map, error) {
			members := slices.DeleteFunc(slices.Clone(r.lost), func(id kv.NodeID) bool {
				return !r.isMember(id)
			})
			return m.Leave(members[r.rng.IntN(len(members))], all) // one may have to go first
		})
	for len(r.order) < r.cfg.Shape.Replicas {
		r.join()
	}
	r.resting = false
	r.finalChecks.runWhileGrowing("all copies", func() bool {
		return r.settled() && r.mapChanges.unsplit()
	})
}

// join has a new node join.
func (r *recovery) join() {
	id := kv.NodeID(len(r.mapChanges.named(&r.shards).Nodes) + 1)
	delete(r.nodes, id) // it had joined by a map that is lost
	r.lost = slices.DeleteFunc(r.lost, func(lost kv.NodeID) bool { return lost == id })
	r.changeMap("the join of "+id.String(),
		func(m *placement.Map) bool { return m.Node(id) != nil },
		func(m *placement.Map, all *placement.Reports) (placement.Map, error) {
			return m.Join(id.String(), id.String(), all)
		})
}

func (r *recovery) isMember(id kv.NodeID) bool {
	n := r.shards.Node(id)
	return n != nil && n.State == placement.NodeMember
}

// replace starts a lost node with an empty disk, and perhaps with --join.
func (r *recovery) replace(n *node, join bool) {
	r.trace.sayf("%v is replaced", n.id)
	n.format()
	n.gone, n.wiped, n.kept = false, true, nil
	if join {
		n.kept = new(r.mapChanges.named(&r.shards))
	}
	r.order = slices.Sorted(slices.Values(append(slices.Clone(r.order), n.id)))
	r.lost = slices.DeleteFunc(r.lost, func(id kv.NodeID) bool { return id == n.id })
	n.start()
}

// changeMap asks for a change of the map until it is done.
func (r *recovery) changeMap(
	what string, done func(*placement.Map) bool,
	change func(*placement.Map, *placement.Reports) (placement.Map, error),
) {
	var refusal error
	for end := r.now + Time(20*time.Second); ; r.runFor(200 * time.Millisecond) {
		m, via := r.mapChanges.named(&r.shards), r.anybody()
		if done(&m) {
			return
		}
		if r.now > end {
			r.failf("waited in vain for %s: %v: %s", what, refusal, r.status())
		}
		if !via.serves() {
			continue
		}
		var next placement.Map
		if next, refusal = change(&m, placement.NewReports(via.answers())); refusal == nil {
			via.ask(&next)
		}
	}
}

func sortedKeys[V any](m map[kv.ShardID]V) []kv.ShardID { return slices.Sorted(maps.Keys(m)) }
