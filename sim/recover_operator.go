package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/engine/memory"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	process "github.com/miruvor/miruvor/internal/node"
	"github.com/miruvor/miruvor/internal/placement"
)

// Way is how a recovery went.
type Way string

// The ways of a recovery. It ends as WayRefused if no node that is left has the system shard.
const (
	WayShards   Way = "--lost"
	WayNothing  Way = "--lost, but all shards have a majority"
	WayAlone    Way = "one node"
	WayFallBack Way = "one node, since --lost can't recover a shard"
	WayRefused  Way = "refused"
)

// refusals are the reasons in docs/recover.md for which --lost refuses a copy.
var refusals = []string{"was being merged", "was being split", "has missed a split or a merge"}

// learnTime stands for the minute in which the nodes that are left run together.
const learnTime = 3 * time.Second

// recover does what docs/recover.md tells an operator. It reports whether the cluster goes on.
func (r *recovery) recover() bool {
	way, led := cmp.Or(r.next, WayAlone), map[kv.ShardID]bool{}
	if r.next == "" && len(r.lost) > 0 && r.chance(0.7) {
		way = WayShards
	}
	if r.next, r.chosen = "", nil; way == WayShards {
		r.faults.heal()
		r.runFor(learnTime)
		for _, s := range r.allShards() {
			led[s.ID] = r.leader(s.ID) != nil
		}
		r.loseWiped(led)
	}
	applied := r.appliedVersions()
	r.stopAll()
	r.past.add(r.history.Ops)
	if way == WayShards {
		way = r.recoverShards(led, applied)
	}
	if (way == WayAlone || way == WayFallBack) && !r.recoverAlone(applied) {
		way = WayRefused
	}
	r.trace.sayf("the recovery: %s", way)
	r.report.Recoveries = append(r.report.Recoveries, way)
	r.checkDisks()
	return way != WayRefused
}

// loseWiped takes nodes as lost that have lost their directories, and with them copies of shards
// without a leader.
func (r *recovery) loseWiped(led map[kv.ShardID]bool) {
	for _, s := range r.allShards() {
		for _, held := range r.replicas(s.ID) {
			for _, rep := range held.Descriptor().Replicas {
				n := r.nodes[rep.Node]
				if !led[s.ID] && n != nil && n.wiped && !n.gone && !n.has(rep) {
					r.lose(n)
				}
			}
		}
	}
}

// choice is a node's copy that is to go on.
type choice struct {
	node *node
	process.Orphan
}

// recoverShards is "Recover some shards". led are the shards that had a leader at last.
func (r *recovery) recoverShards(led map[kv.ShardID]bool, applied map[copyOf][]version) Way {
	m := r.newestMap()
	chosen, held := r.chooseOrphans(led)
	for _, s := range append([]placement.Shard{m.System}, m.Shards...) {
		if c := chosen[s.ID]; c.Obstacle != nil {
			r.trace.sayf("%v can't go on: %v", s.ID, c.Obstacle)
			return WayFallBack
		}
	}
	if len(chosen) == 0 && r.overlooked {
		r.trace.sayf("no node lists the shard without a leader")
		return WayFallBack
	}
	if c, ok := chosen[kv.SystemShard]; ok && len(r.known(c.node, r.order)) < len(r.order) {
		r.trace.sayf("%v does not know all nodes that are left", c.node.id)
		return WayFallBack
	}
	for _, id := range r.order {
		n := r.nodes[id]
		loss := r.lossAt(n)
		for _, shard := range sortedKeys(chosen) {
			if chosen[shard].node == n && chosen[shard].Obstacle == nil {
				loss.Shards = append(loss.Shards, shard)
			}
		}
		if loss.Shards == nil {
			continue
		}
		r.trace.sayf("%v recovers %v", id, loss.Shards)
		err := r.interrupted(n, func(d process.Disk, again bool) error {
			if again && r.isDone(d, loss) {
				return nil
			}
			return d.RecoverShards(loss)
		})
		if err != nil && slices.ContainsFunc(refusals, func(reason string) bool {
			return strings.Contains(err.Error(), reason)
		}) {
			r.trace.sayf("%v: %v", id, err)
			return WayFallBack
		}
		r.must(err)
	}
	if r.chosen = chosen; lacksCopies(m, held) {
		r.next = WayFallBack
	}
	r.past.expectOfShards(m, chosen, applied, r.history.Ops)
	if len(chosen) == 0 {
		return WayNothing
	}
	return WayShards
}

// lacksCopies reports whether no copy is left of a shard, or of one that was just split off.
func lacksCopies(m *placement.Map, held map[kv.ShardID]process.ShardCopy) bool {
	return slices.ContainsFunc(append([]placement.Shard{m.System}, m.Shards...),
		func(s placement.Shard) bool {
			c, ok := held[s.ID]
			if ok && s.Split != nil && !c.Range.Contains(s.Split.At) {
				_, ok = held[s.Split.Child]
			}
			return !ok
		})
}

// isDone reports whether an interrupted command has recovered its shards. It has all or none.
func (r *recovery) isDone(d process.Disk, loss process.Loss) bool {
	orphans, err := d.FindOrphans(process.Loss{Nodes: loss.Nodes})
	r.must(err)
	return !slices.ContainsFunc(orphans, func(o process.Orphan) bool {
		return slices.Contains(loss.Shards, o.ID)
	})
}

// chooseOrphans looks at all nodes, and returns the newest copy of each shard without a majority.
// held has the newest copy of all shards.
func (r *recovery) chooseOrphans(
	led map[kv.ShardID]bool,
) (chosen map[kv.ShardID]choice, held map[kv.ShardID]process.ShardCopy) {
	chosen, held = map[kv.ShardID]choice{}, map[kv.ShardID]process.ShardCopy{}
	var well []kv.ShardID
	for _, id := range r.order {
		n := r.nodes[id]
		if n.isBlank() {
			continue
		}
		copies, err := n.stopped().Copies()
		r.must(err)
		if len(copies) == 0 {
			continue
		}
		orphans, err := n.stopped().FindOrphans(r.lossAt(n))
		r.must(err)
		for _, s := range copies {
			if compareCopies(s, held[s.ID]) >= 0 {
				held[s.ID] = s
			}
			i := slices.IndexFunc(orphans, func(o process.Orphan) bool { return o.ID == s.ID })
			if i < 0 {
				r.trace.sayf("%v has %+v, with a majority", id, s)
				well = append(well, s.ID)
				continue
			}
			r.trace.sayf("%v has %+v", id, orphans[i])
			if best, ok := chosen[s.ID]; !ok || compareCopies(s, best.ShardCopy) > 0 {
				chosen[s.ID] = choice{n, orphans[i]}
			}
		}
	}
	for _, shard := range well {
		if led[shard] {
			delete(chosen, shard)
		}
	}
	return chosen, held
}

func compareCopies(a, b process.ShardCopy) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index))
}

// lossAt returns the lost nodes that a node knows: the command refuses other names.
func (r *recovery) lossAt(n *node) process.Loss { return process.Loss{Nodes: r.known(n, r.lost)} }

// known returns the names of those of some nodes that are members by a node's map.
func (r *recovery) known(n *node, ids []kv.NodeID) (names []string) {
	m := n.storedMap()
	if n.kept != nil && n.kept.NewerThan(m) {
		m = n.kept
	}
	named := r.mapChanges.named(m)
	for _, id := range ids {
		if named.Named(id.String()) != nil {
			names = append(names, id.String())
		}
	}
	return names
}

// recoverAlone is "Go on with one node", with any node that has the system shard: no node need
// have the newest copy of each shard. It reports whether there is one.
func (r *recovery) recoverAlone(applied map[copyOf][]version) bool {
	for _, i := range r.rng.Perm(len(r.order)) {
		n := r.nodes[r.order[i]]
		if n.isBlank() {
			continue
		}
		found, err := n.stopped().ReadContents()
		if err != nil && (strings.Contains(err.Error(), "no copy of the system shard") ||
			strings.Contains(err.Error(), "has no data yet")) {
			continue
		}
		r.must(err)
		r.trace.sayf("%v goes on alone with %+v", n.id, found)
		r.growth.id++
		r.must(r.interrupted(n, func(d process.Disk, _ bool) error {
			return d.Recover(r.growth.id)
		}))
		data, err := n.engine.Get(keyspace.NodeKey(keyspace.KindClusterMap))
		r.must(err)
		m, err := placement.DecodeMap(data)
		r.must(err)
		for _, id := range r.order {
			r.nodes[id].gone = id != n.id
		}
		n.kept, r.order, r.lost = &m, []kv.NodeID{n.id}, nil
		r.past.expectOfNode(n.id, found.Shards, applied)
		return true
	}
	return false
}

// stopped returns the node's disk, for the commands.
func (n *node) stopped() process.Disk {
	d := process.Disk{FS: n.fs, Engine: n.engine, Name: n.id.String()}
	for _, id := range n.c.cfg.founders() {
		d.Founders = append(d.Founders, id.String())
	}
	return d
}

// interrupted runs a command on a node's disk. At times the power fails before one of its writes
// or syncs, and it runs again. It also fails after the command: all must be durable then.
func (r *recovery) interrupted(n *node, command func(d process.Disk, again bool) error) error {
	for again := false; ; again = true {
		var images []store
		step := func() { images = append(images, n.crashed(r.faults.unsyncedPercent())) }
		d := n.stopped()
		d.Engine = steppedEngine{n.engine, step}
		d.FS = errorfs.Wrap(n.fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
				step()
			}
			return nil
		}))
		if err := command(d, again); err != nil || len(images) == 0 || r.chance(0.5) {
			n.store = n.crashed(0)
			return err
		}
		// The first steps only open the log.
		i := max(r.rng.IntN(len(images)), r.rng.IntN(len(images)))
		r.trace.sayf("%v loses power before step %d of %d", n.id, i+1, len(images))
		n.store = images[i]
	}
}

// crashed returns what a crash would leave of the node's disk.
func (n *node) crashed(percent int) store {
	fs, err := n.image(percent)
	n.c.must(err)
	return store{fs, n.engine.(*memory.Engine).Crash(n.c.rng), n.directory}
}

// steppedEngine calls step before each flush. A crash then keeps any of the commits before it.
type steppedEngine struct {
	engine.Engine
	step func()
}

func (e steppedEngine) Flush() error {
	e.step()
	return e.Engine.Flush()
}

// isBlank reports whether the node has not run with its disk yet.
func (n *node) isBlank() bool {
	_, err := n.fs.Stat(logDir)
	return err != nil
}
