package sim

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// growth is the state of joins, leaves and replacements of nodes. The leader of the
// system shard handles them as in a real node (node/mapkeeper.go, node/rebalance.go).
type growth struct {
	// resting tells that the leader had nothing to change when it last looked.
	resting bool
	// procedures counts those that the operator has begun and not ended.
	procedures int
	// id is the cluster's ID, which a recovery may change.
	id kv.ClusterID
	// lost are the nodes that are lost for good, and not replaced.
	lost []kv.NodeID
}

const firstCluster kv.ClusterID = 7

// grows reports whether the nodes of the cluster change in this run.
func (cfg *Config) grows() bool {
	return cfg.Faults.Join > 0 || cfg.Faults.Lose > 0 || cfg.Recover
}

// plans reports whether the leader of the system shard changes the map by itself in this run.
func (cfg *Config) plans() bool { return cfg.grows() || cfg.Sizes.Split > 0 }

// isEverywhere reports whether every voter has every shard in this run, as with etcd's flags.
func (cfg *Config) isEverywhere() bool {
	return cfg.Faults.Join > 0 && !cfg.Recover && cfg.Seed/2%2 == 0
}

// founders returns the nodes with which the cluster begins.
func (cfg *Config) founders() (ids []kv.NodeID) {
	for id := range kv.NodeID(cfg.Shape.Nodes) {
		ids = append(ids, id+1)
	}
	return ids
}

// membership is a node's part in the cluster. kept is the last shard map that it
// stored, nil for the first one.
type membership struct {
	kept *placement.Map
	// gone tells that it has left the cluster.
	gone bool
	// wiped tells that it once lost its directory, returned that it once got one back.
	wiped, returned bool
	planner         *placement.Planner
	// drainer is the procedure that has drained it. No other undoes that.
	drainer *procedure
}

const (
	// lostAfter is how long a node may be down before others get its replicas.
	lostAfter     = 1500 * time.Millisecond
	maintainPause = 150 * time.Millisecond
)

func (c *mapChanges) downNodes() []kv.NodeID {
	var list []kv.NodeID
	for _, id := range c.order {
		if c.nodes[id].state == down {
			list = append(list, id)
		}
	}
	return list
}

// loseSomebody stops a node for so long that others get its replicas.
func (c *faults) loseSomebody() {
	n := c.anybody()
	if c.cfg.Shape.Replicas < 3 || !c.whole() || !n.mayEnd() {
		return
	}
	c.probe.struck(FaultLose)
	c.trace.sayf("%v is lost for a while", n.id)
	n.crash(c.unsyncedPercent())
	boot := n.boot
	c.after(c.cfg.stretch(c.between(lostAfter, 4*lostAfter)), func() {
		if n.boot == boot && n.state == down {
			n.start()
		}
	})
}

// named returns the map, with the first nodes of the cluster if it names none yet.
func (c *mapChanges) named(m *placement.Map) placement.Map {
	named := *m
	if len(m.Nodes) == 0 {
		if named.System.Replicas = c.cfg.Shape.Replicas; c.cfg.isEverywhere() {
			named.System.Replicas = placement.Everywhere
		}
		for _, id := range c.cfg.founders() {
			name := id.String()
			named.Nodes = append(named.Nodes, placement.Node{ID: id, Name: name, Peer: name})
		}
	}
	return named
}

// maintain runs look regularly on the leader of the system shard.
func (n *node) maintain() {
	if n.serves() {
		if n.threadOf(kv.SystemShard).worker.SystemState().Leader == n.id {
			n.look()
		} else {
			n.planner = nil
		}
	}
	n.whenRunning(n.local(n.c.cfg.stretch(maintainPause)), n.maintain)
}

// look requests the next change of the map, if one is due.
func (n *node) look() {
	if n.planner == nil {
		n.planner = &placement.Planner{
			SplitBytes: n.c.cfg.Sizes.Split, SplitLoad: n.c.cfg.Sizes.Busy,
		}
		if n.c.cfg.grows() {
			n.planner.ReplaceAfter, n.planner.Spread = n.c.cfg.stretch(lostAfter), true
		}
	}
	m, reports := n.c.mapChanges.named(n.shards.Map()), placement.NewReports(n.answers())
	n.planner.Look(n.now(), &m, reports)
	var left []kv.NodeID
	if m.HasLeaving() {
		left = verdict.Judge(&m, reports).Left()
	}
	if len(left) > 0 {
		if next, err := m.Remove(left[0]); err == nil {
			n.c.resting = false
			n.ask(&next)
		}
		return
	}
	step, due := n.planner.Step(n.now(), &m, reports)
	due = due && step.Shrunk == nil // merges are a fault of their own
	n.c.resting = !due && !m.HasLeaving()
	switch {
	case step.Grown != nil:
		n.splitGrown(&m, &step.Map, step.Grown)
	case due:
		n.c.trace.sayf("%v wants %+v", n.id, step.Moves)
		n.ask(&step.Map)
	}
}

var errUnreachable = errors.New("it can't be reached")

// answers returns the status of all nodes, as this one gets it.
func (n *node) answers() []kv.StatusAnswer {
	var answers []kv.StatusAnswer
	for _, id := range n.c.order {
		other := n.c.nodes[id]
		a := kv.StatusAnswer{Node: id}
		if !n.reaches(other) || !other.serves() || other.pausedUntil > n.c.now {
			a.Err = errUnreachable
			answers = append(answers, a)
			continue
		}
		other.tellMachine(&a.Status)
		a.Status.MapVersion = other.shards.Map().Version()
		for _, t := range other.threads {
			a.Status.Shards = append(a.Status.Shards, other.measured(t.worker.Replicas())...)
		}
		slices.SortFunc(a.Status.Shards, func(s, o kv.ShardStatus) int {
			return cmp.Compare(s.ID, o.ID)
		})
		for _, third := range n.c.order {
			a.Status.Nodes = append(a.Status.Nodes, kv.NodeStatus{
				ID: third, Connected: other.reaches(n.c.nodes[third]),
				Leaving: isLeaving(other.shards.Map(), third),
			})
		}
		a.Status.Nodes = append(a.Status.Nodes, other.declaredLost()...)
		answers = append(answers, a)
	}
	return answers
}

// declaredLost returns what this node knows of the directories of the lost nodes.
func (n *node) declaredLost() (list []kv.NodeStatus) {
	for _, id := range n.c.lost {
		st := kv.NodeStatus{ID: id, Contact: kv.Contact{Directory: n.member.Recorded()[id]}}
		st.DeclaredLost = n.member.Lost().Has(id, st.Directory)
		if _, met := n.member.Peers()[id]; met || st.DeclaredLost {
			list = append(list, st)
		}
	}
	return list
}

// tellMachine adds a node's settings and disk to its status. They follow from the seed: in half of
// the runs two nodes share each zone, in a third another program fills one disk, and in a fifth
// one node avoids leading.
func (n *node) tellMachine(st *kv.Status) {
	cfg := &n.c.cfg
	if !cfg.grows() {
		return
	}
	if cfg.Seed%2 == 1 {
		st.Zone = string(rune('a' + (n.id-1)/2))
	}
	st.AvoidsLeading = cfg.Seed%5 == 0 && uint64(n.id) == 1+cfg.Seed/5%4
	if cfg.Seed%3 == 0 && uint64(n.id) == 1+cfg.Seed/3%4 {
		st.Storage.DiskUsedBytes, st.Storage.FreeBytes = 98<<30, 2<<30
	}
}

// reaches reports whether there is a connection between two nodes.
func (n *node) reaches(other *node) bool {
	cut := n.c.network.cut
	return n == other ||
		other.state != down && !cut[link{n.id, other.id}] && !cut[link{other.id, n.id}]
}

// follow updates a node's peers from the map that it has learned.
func (n *node) follow(m *placement.Map) {
	if len(m.Nodes) == 0 || n.member == nil {
		return
	}
	var peers []kv.NodeID
	for _, other := range m.Nodes {
		if other.ID != n.id && other.State != placement.NodeGone {
			peers = append(peers, other.ID)
		}
	}
	n.member.SetPeers(peers)
	if n.c.cfg.Recover {
		n.whenRunning(n.c.between(0, 100*time.Millisecond), n.keepMap)
	} else if n.c.chance(0.7) {
		n.kept = m
	}
}

// changeNodes starts nodes that have joined, and ends those that have left.
func (c *mapChanges) changeNodes(m *placement.Map) {
	for _, member := range m.Nodes {
		n := c.nodes[member.ID]
		switch {
		case member.State == placement.NodeGone:
			c.endNode(n)
		case n == nil:
			c.joinNode(member.ID, m)
		}
	}
}

func (c *mapChanges) joinNode(id kv.NodeID, m *placement.Map) {
	n := &node{c: c.cluster, id: id, membership: membership{kept: m}}
	n.format()
	c.nodes[id], c.order = n, append(c.order, id)
	c.trace.sayf("%v joins", n.id)
	c.after(c.around(100*time.Millisecond), func() {
		if n.state == down && n.boot == 0 {
			n.start()
		}
	})
}

// endNode switches off a node for good, the moment that it is said to be needed no more.
func (c *mapChanges) endNode(n *node) {
	if n == nil || !slices.Contains(c.order, n.id) {
		return
	}
	c.trace.sayf("%v has left", n.id)
	c.checkUnneeded(n)
	c.order = slices.Clone(c.order)
	c.order = slices.DeleteFunc(c.order, func(id kv.NodeID) bool { return id == n.id })
	n.gone = true
	if n.state != down {
		n.stop()
	}
	for _, id := range c.order {
		other := c.nodes[id]
		other.after(c.around(5*time.Millisecond), func() { other.unreachable(n.id) })
	}
}
